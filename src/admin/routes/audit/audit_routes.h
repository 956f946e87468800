// The route that merges the audit entries of all nodes, newest first.
#pragma once

#include <vector>

#include "admin/peers/fan_out.h"
#include "admin/routing/route.h"

namespace cairn::admin {

class AuditRoutes final : public RouteGroup {
 public:
  explicit AuditRoutes(FanOut& fan_out) : fan_out_(fan_out) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_entries(const Call& call);

  FanOut& fan_out_;
};

}  // namespace cairn::admin
