// Tells a replica with damaged metadata from an outage. MinIO reports both as a server error.
#pragma once

#include <string>

#include "object/replication/context.h"
#include "object/replication/remote_versions.h"

namespace cairn::object {

// As identify(). Errors: also corrupt, if it keeps failing while other objects can be read. A partial outage can give
// that too, so the version may be back later.
Task<Result<void>> identify_unless_damaged(const ReplicationLink* link, std::string key, RemoteVersion* version);

}  // namespace cairn::object
