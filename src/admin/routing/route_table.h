// RouteTable: finds a request's route.
//
// Invariants:
// - No two routes have the same method and path.
// - A path has at most one "{}", and none if its route takes an Idempotency-Key.
// - A route that needs no token only reads.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "admin/message.h"
#include "admin/routing/route.h"

namespace cairn::admin {

struct RouteMatch {
  const Route* route = nullptr;
  std::string_view argument{};
  std::string allow{};  // without a route: the methods that the path has
};

class RouteTable {
 public:
  explicit RouteTable(std::vector<Route> routes);

  // The first route that matches. The argument points into the request's path.
  RouteMatch find(const Request& request) const;
  std::span<const Route> routes() const { return routes_; }

 private:
  std::vector<Route> routes_;
};

}  // namespace cairn::admin
