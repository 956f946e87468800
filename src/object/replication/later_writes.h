// Protects what others have written at a remote that makes each new copy current, and may then expire their version.
#pragma once

#include <string>

#include "object/replication/remote_versions.h"

namespace cairn::object {

// Errors: unsupported, if the key's current version at the remote is later than all that the bucket has, and is from
// a client of the remote or from another cluster.
Task<Result<void>> require_no_later_write(ReplicationContext* context, const ReplicationLink* link, std::string key);

}  // namespace cairn::object
