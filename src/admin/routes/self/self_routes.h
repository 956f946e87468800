// What a user who has logged in may do without a role: manage its own access keys and its password.
#pragma once

#include <vector>

#include "admin/auth/user_logins.h"
#include "admin/console/login_limiter.h"
#include "admin/routes/shares/share_store.h"
#include "admin/routing/route.h"
#include "base/time.h"
#include "object/directory.h"

namespace cairn::admin {

class SelfRoutes final : public RouteGroup {
 public:
  SelfRoutes(object::ObjectStore& objects, client::Client& client, ShareStore shares, UserLogins logins,
             const WallClock& wall_clock)
      : objects_(objects), client_(client), shares_(shares), logins_(logins), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask show_self(const Call& call);
  JsonTask change_password(const Call& call);
  JsonTask list_keys(const Call& call);
  JsonTask create_key(const Call& call);
  JsonTask delete_key(const Call& call);

  Task<Result<object::UserPtr>> caller(const Call& call);
  Task<Result<std::vector<object::ObjectStore::AccessKey>>> keys_of(const Call& call, object::UserPtr user);

  object::ObjectStore& objects_;
  client::Client& client_;
  ShareStore shares_;
  UserLogins logins_;
  const WallClock& wall_clock_;
  LoginLimiter limiter_;
};

}  // namespace cairn::admin
