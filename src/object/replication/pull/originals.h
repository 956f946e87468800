// An original is an object or delete marker that was made at the remote, so it has no origin that gives its sequence.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "object/replication/remote_versions.h"

namespace cairn::object {

// plan_imports() numbers the originals of one second as they are listed, so their numbers drop when earlier ones
// expire. This gives each the sequence that it has in the bucket, or else a free one in the same order. Returns false
// if it drops an older one from the plan, because there is no room for it.
Task<Result<bool>> place_originals(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                   std::vector<PlannedImport>* plan);

}  // namespace cairn::object
