// MinIO stores "a/b/c" beside an object "a", but omits it from the listings of the bucket and of "a/", so a pull would
// miss it without an error. These checks make one of the two fail instead, with the error `unsupported`.
#pragma once

#include <string>
#include <string_view>

#include "object/replication/context.h"

namespace cairn::object {

// Learns from a version id whether the server needs the checks. MinIO's are UUIDs, also behind a proxy.
void note_server_kind(const ReplicationLink& link, std::string_view version_id);

// No object may have the name of the remote's prefix.
Task<Result<void>> require_prefix_unused(const ReplicationLink* link);
// Before the key is written. It fails only if the remote has no version of the key yet.
Task<Result<void>> require_no_nested_keys(const ReplicationLink* link, std::string key);
// For a key that the remote is known to have.
Task<Result<void>> require_listed(const ReplicationLink* link, std::string key);
// After the key is written: the keys below it may have passed their check while it was in flight.
Task<Result<void>> recheck_nested_keys(ReplicationContext* context, const ReplicationLink* link, std::string key);

}  // namespace cairn::object
