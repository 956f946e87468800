#include "admin/auth/access_control.h"

#include <fmt/format.h>

#include "admin/auth/scope.h"
#include "base/assert.h"

namespace cairn::admin {
namespace {

bool needs_token(const Request& request, const Route* route) {
  // Who has no token learns nothing about which paths exist.
  if (route == nullptr) return request.path.starts_with("/v1/");
  if (route->trait == Trait::metrics) return !request.from_loopback;
  return route->trait != Trait::open;
}

Authenticator::InOutage in_outage(const Route* route) {
  const bool monitors = route != nullptr && (route->trait == Trait::monitor || route->trait == Trait::metrics);
  return monitors ? Authenticator::InOutage::use_remembered : Authenticator::InOutage::refuse;
}

}  // namespace

Task<Result<void>> AccessControl::authenticate(Request* request, const Route* route) {
  if (needs_token(*request, route) && !request->principal) {
    CO_TRY(request->principal, co_await authenticator_.authenticate(request, in_outage(route)));
  }
  co_return Result<void>{};
}

Result<void> AccessControl::authorize_role(const Request& request, const Route& route) const {
  if (!needs_token(request, &route)) return {};
  ASSERT(request.principal.has_value());
  const Principal& principal = *request.principal;
  if (route.roles.has(principal.role)) return {};
  if (!principal.user().empty()) {
    return Error(Errc::permission_denied,
                 fmt::format("for this request, user '{}' needs a group with one of these roles: {}", principal.user(),
                             route.roles.names()));
  }
  return Error(Errc::permission_denied,
               fmt::format("token '{}' has the role {}; this request needs one of these roles: {}", principal.name,
                           role_name(principal.role), route.roles.names()));
}

Result<void> AccessControl::authorize_scope(const Request& request, std::string_view name) const {
  if (!request.principal || request.principal->scope.empty()) return {};
  return check_scope(request, name, node_.volumes().catalog());
}

}  // namespace cairn::admin
