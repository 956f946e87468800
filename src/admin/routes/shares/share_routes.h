// SMB shares, their users, and the passwords of those.
#pragma once

#include <optional>
#include <string>

#include "admin/requests/json_response.h"
#include "admin/routes/shares/share_store.h"
#include "admin/routing/route.h"
#include "object/directory.h"
#include "object/object_store.h"

namespace cairn::admin {

struct PasswordChange {
  object::UserPtr user{};
  std::string password{};
  std::optional<uint64_t> uid{};
  std::optional<bool> for_smb{};  // none: yes, unless the user's last password was only for logins
  // Of a user who changes its own. That must not undo an administrator's reset at the same time.
  std::optional<std::string> replaces{};
};
// Sets the password for SMB and for logins, and ends the user's logins. Returns its account.
JsonTask store_password(const Call& call, PasswordChange change);

}  // namespace cairn::admin
