// UserLogins: turns a user's password into a login token, and that into a Principal. Copies are equivalent.
//
// A token is "cairn_~" USER "~" EXPIRY "~" SIGNATURE, signed with the user's login secret, and is not stored. It names
// no groups: each request looks the user up, so that every change applies at once on all nodes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "admin/auth/principal.h"
#include "base/time.h"
#include "object/directory.h"
#include "object/object_store.h"

namespace cairn::ldap {
class Service;
}

namespace cairn::admin {

class PasswordHasher;

struct LoginClaims {
  std::string user;
  int64_t expires_unix_ns;
};
// Nothing of it is proven. None: the text is not that of a login token.
std::optional<LoginClaims> parse_login_token(std::string_view text);
// For a user from Directory::find_user(), whose identity the caller has proven.
std::string issue_login_token(const object::User& user, int64_t now_unix_ns);

class UserLogins {
 public:
  static constexpr Duration kLoginTime = seconds(12L * 3600);

  // All outlive it. Without `hasher`, nobody has a password. Without `directories`, only local users have one.
  UserLogins(object::ObjectStore& objects, PasswordHasher* hasher, const Clock& clock, const WallClock& wall_clock,
             ldap::Service* directories = nullptr)
      : objects_(objects), hasher_(hasher), clock_(clock), wall_clock_(wall_clock), directories_(directories) {}

  PasswordHasher* hasher() const { return hasher_; }

  // Errors of both: unauthenticated, unavailable, busy.
  Task<Result<std::string>> log_in(std::string name, std::string password) const;
  Task<Result<Principal>> verify(std::string token) const;
  // Whether this user, and not an earlier one of its name, is an active administrator. Errors: unavailable.
  Task<Result<bool>> is_administrator(std::string name, int64_t existed_at_unix_ns) const;

 private:
  Task<Result<std::string>> log_in_locally(std::string name, std::string password) const;

  object::ObjectStore& objects_;
  PasswordHasher* hasher_;
  const Clock& clock_;
  const WallClock& wall_clock_;
  ldap::Service* directories_;
};

}  // namespace cairn::admin
