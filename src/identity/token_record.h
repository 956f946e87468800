// The stored record of a named token of the admin API, and the principal that it stands for.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>

#include "base/id.h"
#include "base/status.h"

namespace cairn::identity {

// The values are stored, except `user`: a login whose groups give it no role, and whose requests are never forwarded.
enum class Role : uint8_t { viewer, provisioner, operator_role, administrator, user };
constexpr Role last_value(Role /*role*/) { return Role::administrator; }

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

inline constexpr std::string_view kTokenKeyPrefix = "T/token/";

struct TokenRecord {
  Principal principal{};
  std::string hash{};
  int64_t created_unix_ns = 0;
  std::string created_by{};  // a principal's name; empty: the admin token

  auto fields(this auto& self) { return std::tie(self.principal, self.hash, self.created_unix_ns, self.created_by); }
  bool matches(std::string_view text) const;
  // A later token may have the name of the creator.
  bool has_created(const TokenRecord& other) const {
    return other.created_by == principal.name && created_unix_ns < other.created_unix_ns;
  }
};

std::string hash_of_token(std::string_view text);

// The envelope around a TokenRecord. Callers encode its fields with file/codec.h, which this module can't use.
std::string seal_token(std::string_view encoded);
// Errors: corrupt, unsupported.
Result<std::string_view> unseal_token(std::string_view sealed);
// For fields that can't be decoded.
Error malformed_token();

}  // namespace cairn::identity
