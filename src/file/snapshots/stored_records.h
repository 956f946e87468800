// Reads a file system's committed records from any node, bypassing its leader's cache.
#pragma once

#include <cstdint>
#include <map>

#include "base/resource_labels.h"
#include "client/client.h"
#include "file/leader/lost_mappings.h"

namespace cairn::file {

// `client` outlives the result.
RecordScan stored_records(client::Client& client, Id128 file_system, client::CallContext context);

// By the snapshot's number. They include its holds.
using LabelsOfSnapshots = std::map<uint64_t, ResourceLabels>;
Task<Result<LabelsOfSnapshots>> read_snapshot_labels(RecordScan records);

}  // namespace cairn::file
