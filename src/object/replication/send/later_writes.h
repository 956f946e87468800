// Keeps current what others have written at the remote, since lifecycle rules may expire a noncurrent version.
#pragma once

#include <cstdint>
#include <string>

#include "object/replication/remote_versions.h"

namespace cairn::object {

// Errors: unsupported, if the key's last object at the remote is later than all that the rules cover, and is from
// a client of the remote or from another cluster.
Task<Result<void>> require_no_later_write(ReplicationContext* context, const ReplicationLink* link, std::string key);

// The same test for a delete marker. It has no origin at the remote, so a pull could not put it back in its place, and
// it must hide no later write at all, not even a noncurrent one.
Task<Result<bool>> has_write_after(ReplicationContext* context, const ReplicationLink* link, RemoteKey* key,
                                   const ObjectInfo* marker);

// Removes the delete markers that the expiry of older versions has made, if nothing else hides this pulled version.
Task<Result<void>> lift_above_expiry(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                     uint64_t sequence);

}  // namespace cairn::object
