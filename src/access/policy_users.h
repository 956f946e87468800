// The users that a policy names: as principals, as roles, and in conditions. Policies are texts that Policy::parse
// has accepted.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::access {

struct NamedUser {
  std::string name;
  size_t statement = 0;  // from 1
  // Being named gives a right: the user is in an Allow, or is exempt from a Deny.
  bool grants = false;
};
// Without patterns, which name no particular user.
std::vector<NamedUser> users_named_in(std::string_view policy);

// The policy with "NAME~removed", which no user can be called, wherever the name gives a right. AWS does the same with
// the id of a deleted user. Deleting the name instead could leave a list empty, and a Deny stays because it gives
// nothing. None: there is no such place.
std::optional<std::string> retire_user_in(std::string_view policy, std::string_view user);

}  // namespace cairn::access
