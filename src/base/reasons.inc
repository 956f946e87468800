// The reasons of errors. The numbers travel between nodes and the names to clients of the admin API, so neither may
// change.

#include "base/reasons_storage.inc"
#include "base/reasons_objects.inc"
#include "base/reasons_nodes.inc"
