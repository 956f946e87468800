// Finds the edits that a client of the remote, or another cluster, has made to a copy of one of the bucket's versions.
// They are neither overwritten nor adopted: a writer at the remote could otherwise expose or expire that version.
#pragma once

#include "object/replication/context.h"

namespace cairn::object {

// `copy` is the one that a pull would take. Errors: unsupported, with the cure, if it has such an edit.
Task<Result<void>> require_no_foreign_edit(ReplicationContext* context, const ReplicationLink* link,
                                           const ObjectInfo* local, const remote::ListEntry* copy);

}  // namespace cairn::object
