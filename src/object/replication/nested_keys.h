// MinIO stores "a/b" beside an object "a", but omits it from every listing, so a pull would miss it without an error.
// These checks make the later of the two fail instead. Errors of both: unsupported.
#pragma once

#include <string>
#include <string_view>

#include "object/replication/context.h"

namespace cairn::object {

// Whether the server that gave this version id needs the checks. MinIO's are UUIDs, also behind a proxy.
inline bool may_hide_nested_keys(std::string_view version_id) {
  return version_id.size() == 36 && version_id[8] == '-' && version_id[23] == '-';
}

// Before the key is written.
Task<Result<void>> require_no_nested_keys(const ReplicationLink* link, std::string key);
// For a key that the remote is known to have.
Task<Result<void>> require_listed(const ReplicationLink* link, std::string key);

}  // namespace cairn::object
