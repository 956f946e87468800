// SMB shares, their users, and the passwords of those.
#pragma once

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admin/node_view.h"
#include "admin/requests/json_response.h"
#include "admin/routes/shares/share_store.h"
#include "admin/routing/route.h"
#include "base/time.h"
#include "file/client/file_client.h"
#include "gateway/smb/share_catalog.h"
#include "object/directory.h"
#include "object/object_store.h"
#include "reactor/task.h"

namespace cairn::admin {

class PasswordHasher;

class ShareRoutes final : public RouteGroup {
 public:
  ShareRoutes(NodeView& node, object::ObjectStore& objects, file::FileClient* files, ShareStore shares,
              PasswordHasher* hasher, const WallClock& wall_clock)
      : node_(node), objects_(objects), files_(files), shares_(shares), hasher_(hasher), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_shares(const Call& call);
  JsonTask show_share(const Call& call);
  JsonTask create_share(const Call& call);
  JsonTask delete_share(const Call& call);
  JsonTask allow_share_user(const Call& call);
  JsonTask revoke_share_user(const Call& call);
  JsonTask set_user_password(const Call& call);
  JsonTask delete_user_password(const Call& call);

  // `role`: none revokes.
  JsonTask set_group_role(const Call& call, std::string name, std::optional<smb::Role> role);
  JsonTask share_with_status(const Call& call, Result<smb::Shares> all, std::string_view name);
  Task<Result<object::UserPtr>> find_share_user(const Call& call, std::string name);
  Task<Result<std::vector<object::UserPtr>>> users_member(const Call& call, const nlohmann::json& body);
  Task<Result<smb::Share>> new_share(const Call& call, const nlohmann::json& body);

  NodeView& node_;
  object::ObjectStore& objects_;
  file::FileClient* files_;
  ShareStore shares_;
  PasswordHasher* hasher_;
  const WallClock& wall_clock_;
};

struct PasswordChange {
  object::UserPtr user{};
  std::string password{};
  std::optional<uint64_t> uid{};
  std::optional<bool> for_smb{};  // none: yes, unless the user's last password was only for logins
  // Of a user who changes its own. That must not undo an administrator's reset at the same time.
  std::optional<std::string> replaces{};
};
// Sets the password for SMB and for logins, and ends the user's logins. Returns its account.
JsonTask store_password(object::ObjectStore& objects, ShareStore shares, PasswordHasher* hasher, const Call& call,
                        PasswordChange change);

}  // namespace cairn::admin
