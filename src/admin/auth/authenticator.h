// Authenticator: turns a request's credential into its Principal. It is the only place that looks at credentials.
//
// The admin token is compared in memory, and works whatever has failed. A named token is read from the system group for
// each request, so that a removal takes effect on all nodes at once. One that a login has created, directly or through
// other tokens, is valid only while that user is an administrator.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "admin/auth/token_store.h"
#include "admin/auth/user_logins.h"
#include "admin/message.h"
#include "base/time.h"

namespace cairn::admin {

// The token in the value of an Authorization header (RFC 6750 section 2.1). The scheme ignores case.
std::optional<std::string_view> bearer_token(std::string_view authorization);

class Authenticator {
 public:
  // For so long after a node has last read a token, monitoring goes on with it while the system group is unavailable.
  static constexpr Duration kRememberTime = seconds(3600);
  enum class InOutage : bool { refuse, use_remembered };

  Authenticator(std::string admin_token, client::Client& client, Clock& clock, const WallClock& wall_clock,
                UserLogins logins)
      : admin_token_(std::move(admin_token)),
        client_(client),
        clock_(clock),
        wall_clock_(wall_clock),
        logins_(logins) {}

  const UserLogins& logins() const { return logins_; }

  // Errors: unauthenticated; unavailable, if a named token can't be read.
  Task<Result<Principal>> authenticate(const Request* request, InOutage in_outage);

  // The credential with which another node serves a request for this principal. An earlier release accepts only that
  // of the admin token, so it can't mistake another principal for the administrator.
  std::string delegate(const Principal& principal) const;
  // Only for requests that come from other nodes.
  Result<Principal> accept_delegation(std::string_view credential) const;

  // Both are accepted, and `own` is sent to other nodes. `other` is empty except during a rotation.
  void set_admin_tokens(std::string own, std::string other) {
    admin_token_ = std::move(own);
    other_admin_token_ = std::move(other);
  }

 private:
  struct Remembered {
    TokenRecord record;
    Time until;
  };

  Task<Result<TokenRecord>> find_token(std::string name, InOutage in_outage);
  Task<Result<bool>> has_valid_creator(TokenRecord token, TokenStore* store);
  bool is_admin_token(std::string_view token) const;

  std::string admin_token_;
  std::string other_admin_token_;
  client::Client& client_;
  Clock& clock_;
  const WallClock& wall_clock_;
  UserLogins logins_;
  std::map<std::string, Remembered> remembered_;  // by name
};

}  // namespace cairn::admin
