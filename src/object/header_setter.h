// HeaderSetter: who has set a Swift header that later requests act on, such as a TempURL key.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/id.h"

namespace cairn::object {

struct HeaderSetter {
  std::string user{};
  Id128 user_id{};      // zero: the administrator, or a Keystone project without a user
  std::string epoch{};  // a hash of credential_epoch()
  // The rest is empty for the account's owner with all its rights, whose access keys may come and go.
  std::string access_key{};  // empty: a Keystone token
  bool restricted = false;   // these two as in access::Principal
  std::vector<std::string> groups{};

  bool operator==(const HeaderSetter&) const = default;
};

// By the header's name. A header that an early release stored has none, and counts as the owner's.
using HeaderSetters = std::map<std::string, HeaderSetter>;

}  // namespace cairn::object
