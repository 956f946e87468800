// A user's credential epoch differs after each lock-out, so that enabling the user revives no temporary credentials.
//
// An outside user gets a new login secret with each lock-out, and only then. A local user's also changes with its
// password, so its epoch is `confirmed_unix_ns`: the time at which an administrator last enabled it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>

#include "object/directory.h"

namespace cairn::object {

// A secret. Empty: a local user that has never been enabled again.
inline std::string credential_epoch(const User& user) {
  if (!user.outside_id.empty()) return user.login_secret;
  return user.confirmed_unix_ns == 0 ? std::string() : std::to_string(user.confirmed_unix_ns);
}

// Needs cluster format 4.
inline void record_enabling(User& user, int64_t now_unix_ns) {
  if (user.outside_id.empty()) user.confirmed_unix_ns = std::max(user.confirmed_unix_ns + 1, now_unix_ns);
}

}  // namespace cairn::object
