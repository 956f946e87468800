// Authentication v1.0 with Cairn's users. A token is not stored: it names an access key and its end, signed with that
// key's secret, so that every gateway accepts it and it ends with the key.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "gateway/swift/call.h"

namespace cairn::swift {

// GET /auth/v1.0 with X-Auth-User: NAME:ACCESS_KEY and X-Auth-Key: SECRET_KEY.
Answer issue_token(Call& call);

bool is_own_token(std::string_view token);
// What a token claims, before its signature is verified.
struct TokenClaims {
  int64_t expires_unix_s;
  std::string_view access_key;  // in the token
};
std::optional<TokenClaims> parse_token(std::string_view token);
// Sets the call's principal. Errors: 401.
Answer sign_in_with_token(Call& call, std::string_view token);

}  // namespace cairn::swift
