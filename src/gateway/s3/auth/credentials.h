// The secret that a signature is checked with, and whose it is.
//
// Temporary credentials are not stored. Their token says which access key asked for them, as which user, until when and
// with which policy, and is signed with that key's secret; so is their own secret derived. They end with that key.
// Those for which an identity provider has vouched are signed with that provider's key instead.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "gateway/s3/call.h"

namespace cairn::s3 {

inline constexpr int64_t kLongestSessionSeconds = int64_t{12} * 3600;
// In place of a parent key, before the id of the user's trust, or before 0 for the provider's own user.
inline constexpr char kProviderMark = '~';

struct SessionGrant {
  std::string access_key{};  // the temporary one
  std::string parent_key{};
  std::string user{};
  Id128 user_id{};
  int64_t expires_unix_s = 0;
  std::string policy{};
  std::string epoch{};  // see session_epoch()
};

struct TemporaryCredentials {
  std::string secret;
  std::string token;
};
std::string new_temporary_access_key(Rng& rng);
bool is_temporary_access_key(std::string_view access_key);
TemporaryCredentials issue_credentials(const SessionGrant& grant, std::string_view parent_secret);
// What a token claims; nothing of it is proven. None: it is malformed.
std::optional<SessionGrant> parse_session_token(std::string_view token);

// A digest of the credential epochs of the user who asks and of the one it acts as. It is empty while neither has one,
// as in the tokens of earlier releases.
Task<S3Result<std::string>> session_epoch(Call& call, std::string caller, std::string role);

struct Credentials {
  std::string secret;
  object::ObjectStore::AccessKey key{};  // of temporary credentials: the one that asked for them, if any
  std::optional<SessionGrant> session{};
};
// Errors: InvalidAccessKeyId, InvalidToken, ExpiredToken.
Task<S3Result<Credentials>> find_credentials(Call& call, std::string_view access_key, std::string_view token);
// Once the signature has been verified: sets the call's principal. Errors: InvalidAccessKeyId, AccessDenied.
Answer sign_in(Call& call, Credentials credentials);
// Writes "... VERB bucket NAME" to the audit log, with who is behind temporary credentials.
void audit_bucket_change(const Call& call, std::string_view verb);

}  // namespace cairn::s3
