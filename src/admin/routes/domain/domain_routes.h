// SMB's membership in an Active Directory domain. The password of the user who joins is not stored.
#pragma once

#include <vector>

#include "admin/routes/shares/share_store.h"
#include "admin/routing/route.h"
#include "ldap/service.h"

namespace cairn::admin {

class DomainRoutes final : public RouteGroup {
 public:
  DomainRoutes(NodeView& node, object::ObjectStore& objects, ldap::Service* service, ShareStore shares,
               const WallClock& wall_clock)
      : node_(node), objects_(objects), service_(service), shares_(shares), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask show_domain(const Call& call);
  JsonTask join_domain(const Call& call);
  JsonTask test_domain(const Call& call);
  JsonTask leave_domain(const Call& call);

  NodeView& node_;
  object::ObjectStore& objects_;
  ldap::Service* service_;
  ShareStore shares_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
