// An entry of a directory, and the meaning of its attributes. These are pure functions.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::ldap {

using Attributes = std::map<std::string, std::vector<std::string>>;

struct Entry {
  std::string dn{};
  Attributes attributes{};  // by name in lower case

  // Empty if it has none. The case of the name is ignored.
  std::string value(std::string_view attribute) const;
  // Its SID in Active Directory, and its entryUUID elsewhere. Empty: that is missing or malformed.
  std::string subject(bool active_directory) const;
  // Also if it has expired. Not for a lockout after wrong passwords, which anybody can cause.
  bool is_disabled(int64_t now_unix_ns) const;
  // Active Directory returns the members of a large group in parts. Where the next one begins, if there is one.
  std::optional<uint64_t> next_member() const;
};

// A value in a filter (RFC 4515).
std::string escape_filter(std::string_view value);
// Equal for DNs that differ only in spaces, escapes, case or the order within an RDN. Active Directory spells members
// as it does their entries, and has other rules, so there only the case of ASCII letters in a value is ignored.
std::string canonical_dn(const std::string& dn, bool active_directory);
// A value of uniqueMember without its optional suffix, such as #'01'B (RFC 4517, 3.3.21).
std::string unique_member_dn(const std::string& value);

}  // namespace cairn::ldap
