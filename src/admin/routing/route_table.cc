#include "admin/routing/route_table.h"

#include <optional>
#include <utility>

#include "base/assert.h"

namespace cairn::admin {
namespace {

// What "{}" in `pattern` stands for in `path`, "" when there is none, or nothing when they differ.
std::optional<std::string_view> match(std::string_view pattern, std::string_view path) {
  const size_t gap = pattern.find("{}");
  if (gap == std::string_view::npos) return pattern == path ? std::optional<std::string_view>("") : std::nullopt;
  const auto stem = pattern.substr(0, gap);
  const auto rest = pattern.substr(gap + 2);
  if (path.size() < stem.size() + rest.size() || !path.starts_with(stem) || !path.ends_with(rest)) return std::nullopt;
  const auto argument = path.substr(stem.size(), path.size() - stem.size() - rest.size());
  if (argument.empty() || argument.find('/') != std::string_view::npos) return std::nullopt;
  return argument;
}

}  // namespace

RouteTable::RouteTable(std::vector<Route> routes) : routes_(std::move(routes)) {
  for (const Route& route : routes_) {
    for (const Route& other : routes_)
      ASSERT(&other == &route || other.method != route.method || other.path != route.path);
    ASSERT(route.path.find("{}") == route.path.rfind("{}"));
    ASSERT(!route.recall || !route.path.contains("{}"));
    if (route.trait == Trait::open || route.trait == Trait::metrics) ASSERT(route.method == "GET");
  }
}

RouteMatch RouteTable::find(const Request& request) const {
  RouteMatch found;
  for (const Route& route : routes_) {
    const auto argument = match(route.path, request.path);
    if (!argument) continue;
    if (route.method == request.method) return {.route = &route, .argument = *argument};
    found.allow += (found.allow.empty() ? "" : ", ") + std::string(route.method);
    if (route.method == "GET") found.allow += ", HEAD";
  }
  return found;
}

}  // namespace cairn::admin
