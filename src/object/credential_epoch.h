// A user's credential epoch differs after each lock-out, so that enabling the user revives no temporary credentials.
#pragma once

#include <string>

#include "object/directory.h"

namespace cairn::object {

// A secret. Empty: a local user that has never been enabled again.
inline std::string credential_epoch(const User& user) {
  // Only a lock-out replaces an outside user's login secret. A local user's also changes with its password.
  if (!user.outside_id.empty()) return user.login_secret;
  return user.enabled_unix_ns == 0 ? std::string() : std::to_string(user.enabled_unix_ns);
}

}  // namespace cairn::object
