// Who sends a request, and in which role. Routes, the audit log and other nodes see only this, never the credential.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/id.h"

namespace cairn::admin {

// The values are stored, except `user`: a login whose groups give it no role, and whose requests are never forwarded.
enum class Role : uint8_t { viewer, provisioner, operator_role, administrator, user };
constexpr Role last_value(Role /*role*/) { return Role::administrator; }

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

// Before a user's name, as the name of its principal. No token's name has a colon.
inline constexpr std::string_view kLoginPrefix = "user:";

struct Principal {
  std::string name{};  // of its token; empty: the admin token
  Id128 id{};          // tells the token from others that had its name; zero for the admin token
  Role role = Role::viewer;
  std::string scope{};          // of a provisioner: the prefix of the names that it may use
  int64_t expires_unix_ns = 0;  // 0: never

  // Empty: it is not a user's login.
  std::string user() const { return name.starts_with(kLoginPrefix) ? name.substr(kLoginPrefix.size()) : ""; }
  // Of one that has a name.
  std::string describe() const { return user().empty() ? "token " + name : "login " + user(); }

  // For file/codec.h.
  auto fields(this auto& self) { return std::tie(self.name, self.id, self.role, self.scope, self.expires_unix_ns); }
};

}  // namespace cairn::admin
