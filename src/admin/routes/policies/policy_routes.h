// Named policies, and who has them.
#pragma once

#include <vector>

#include "admin/routing/route.h"
#include "base/time.h"
#include "object/directory.h"

namespace cairn::admin {

class PolicyRoutes final : public RouteGroup {
 public:
  PolicyRoutes(object::ObjectStore& objects, const WallClock& wall_clock)
      : objects_(objects), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_policies(const Call& call);
  JsonTask show_policy(const Call& call);
  JsonTask create_policy(const Call& call);
  JsonTask update_policy(const Call& call);
  JsonTask delete_policy(const Call& call);
  JsonTask attach_policy(const Call& call);
  JsonTask detach_policy(const Call& call);

  JsonTask store_policy(const Call& call, const nlohmann::json& body, identity::NamedPolicy policy, bool is_new);
  JsonTask set_attached(const Call& call, bool attached);

  object::ObjectStore& objects_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
