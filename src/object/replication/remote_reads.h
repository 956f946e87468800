// Reads that tell a damaged replica from an outage. MinIO reports both as a server error or a broken transfer.
//
// Errors: also corrupt, if a read keeps failing while the server responds otherwise. The outage of only some of its
// drives can give that too, so the replica may be back later.
#pragma once

#include <string>

#include "object/replication/context.h"

namespace cairn::object {

// An empty id means the current version.
Task<Result<remote::ObjectInfo>> head_remote_version(const ReplicationLink* link, std::string key,
                                                     std::string version_id);
Task<Result<remote::GetResult>> read_remote_range(ReplicationContext* context, const ReplicationLink* link,
                                                  std::string key, remote::GetOptions range);

}  // namespace cairn::object
