// Keeps current what others have written at the remote, since lifecycle rules may expire a noncurrent version.
#pragma once

#include <cstdint>
#include <string>

#include "object/replication/remote_versions.h"

namespace cairn::object {

// Errors: unsupported, if the key's last object at the remote is later than all that the rules cover, and is from
// a client of the remote or from another cluster.
Task<Result<void>> require_no_later_write(ReplicationContext* context, const ReplicationLink* link, std::string key);

// Removes the delete markers of expiries, if nothing else hides this pulled version. They may concern an older one;
// otherwise it expires again.
Task<Result<void>> lift_above_expiry(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                     uint64_t sequence);

}  // namespace cairn::object
