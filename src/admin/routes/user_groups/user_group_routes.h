// Groups of users, their roles and their members.
#pragma once

#include <vector>

#include "admin/routes/shares/share_store.h"
#include "admin/routing/route.h"
#include "base/time.h"
#include "object/directory.h"

namespace cairn::admin {

class UserGroupRoutes final : public RouteGroup {
 public:
  UserGroupRoutes(object::ObjectStore& objects, ShareStore shares, const WallClock& wall_clock)
      : objects_(objects), shares_(shares), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_groups(const Call& call);
  JsonTask show_group(const Call& call);
  JsonTask create_group(const Call& call);
  JsonTask update_group(const Call& call);
  JsonTask change_members(const Call& call);
  JsonTask delete_group(const Call& call);

  object::ObjectStore& objects_;
  ShareStore shares_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
