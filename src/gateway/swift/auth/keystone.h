// Keystone: tokens of OpenStack's Identity API v3. A project is the user whose name is the project's id, made when one
// of its owners first comes. Each token is validated with itself, so the gateway needs no credentials of its own.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/sha256.h"
#include "gateway/swift/call.h"
#include "object/http_caller.h"

namespace cairn::swift {

struct KeystoneIdentity {
  std::string user_id{};
  std::string project_id{};
  std::string project_name{};
  std::vector<std::string> roles{};  // in lower case
  int64_t expires_unix_ns = 0;
};
// Of GET /v3/auth/tokens. None: it is malformed, or the token is not scoped to a project.
std::optional<KeystoneIdentity> parse_keystone_token(std::string_view body);

// One per reactor.
class Keystone {
 public:
  // A token that Keystone has revoked works for at most this long.
  static constexpr Duration kCacheTime = seconds(60);

  // Null: tokens are refused.
  explicit Keystone(object::HttpCaller* caller) : caller_(caller) {}
  // Sets the call's principal. Errors: 401; 503, if Keystone doesn't answer.
  Answer sign_in(Call& call, std::string_view token);
  // When it last failed to respond, if it has not responded since.
  std::optional<Time> failed_at() const { return failed_at_; }

 private:
  Task<Outcome<KeystoneIdentity>> validate(Call& call, std::string_view token);

  struct Cached {
    std::optional<KeystoneIdentity> identity;  // none: Keystone has refused it
    Time until;
  };
  object::HttpCaller* caller_;
  std::map<Sha256, Cached> cache_;
  std::optional<Time> failed_at_;
};

}  // namespace cairn::swift
