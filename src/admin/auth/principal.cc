#include "admin/auth/principal.h"

#include <algorithm>
#include <array>

namespace cairn::admin {
namespace {

constexpr std::array<std::string_view, 4> kTokenRoleNames = {"viewer", "provisioner", "operator", "administrator"};

}  // namespace

std::string_view role_name(Role role) {
  return role == Role::user ? "user" : kTokenRoleNames.at(std::to_underlying(role));
}

std::optional<Role> parse_role(std::string_view name) {
  const auto* const found = std::ranges::find(kTokenRoleNames, name);
  if (found == kTokenRoleNames.end()) return std::nullopt;
  return static_cast<Role>(found - kTokenRoleNames.begin());
}

std::string Roles::names() const {
  std::string text;
  for (const std::string_view name : kTokenRoleNames) {
    if (has(*parse_role(name))) text.append(text.empty() ? "" : ", ").append(name);
  }
  return text;
}

}  // namespace cairn::admin
