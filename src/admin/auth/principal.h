// Who sends a request, and in which role. Routes, the audit log and other nodes see only this, never the credential.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "identity/token_record.h"

namespace cairn::admin {

using identity::kLoginPrefix;
using identity::Principal;
using identity::Role;

std::string_view role_name(Role role);
std::optional<Role> parse_role(std::string_view name);

// The roles that may use a route.
struct Roles {
  uint8_t bits = 0;

  constexpr Roles with(Role role) const { return {static_cast<uint8_t>(bits | 1U << std::to_underlying(role))}; }
  constexpr bool has(Role role) const { return with(role).bits == bits; }
  // "operator, administrator"
  std::string names() const;
};
inline constexpr Roles kAdministrators = Roles().with(Role::administrator);
inline constexpr Roles kOperators = kAdministrators.with(Role::operator_role);
inline constexpr Roles kViewers = kOperators.with(Role::viewer);
inline constexpr Roles kProvisioners = kOperators.with(Role::provisioner);
inline constexpr Roles kAllRoles = kViewers.with(Role::provisioner);
inline constexpr Roles kLogins = kAllRoles.with(Role::user);

}  // namespace cairn::admin
