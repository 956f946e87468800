// The route that merges the audit entries of all nodes, newest first.
#pragma once

#include <vector>

#include "admin/monitoring/audit_copies.h"
#include "admin/peers/fan_out.h"
#include "admin/routing/route.h"

namespace cairn::admin {

class AuditRoutes final : public RouteGroup {
 public:
  AuditRoutes(FanOut& fan_out, client::Client& client) : fan_out_(fan_out), copies_(client) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_entries(const Call& call);

  FanOut& fan_out_;
  AuditCopies copies_;
};

}  // namespace cairn::admin
