#include "gateway/s3/auth/credentials.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "access/policy_denials.h"
#include "base/audit_log.h"
#include "base/base64.h"
#include "base/decimal.h"
#include "base/hex.h"
#include "base/reason.h"
#include "base/sha256.h"
#include "identity/records.h"
#include "object/credential_epoch.h"

namespace cairn::s3 {
namespace {

// The admin API accepts no "~" in the name of a stored key.
constexpr std::string_view kTemporaryPrefix = "STS~";

S3Result<access::Principal> as_s3_result(Result<access::Principal> principal) {
  if (principal.reason() == Reason::access_key_expired)
    return S3Error(Code::InvalidAccessKeyId, "The access key has expired.");
  if (principal.code() == Errc::unauthenticated) return Code::InvalidAccessKeyId;
  if (!principal) return to_s3_error(principal.error());
  return *std::move(principal);
}

bool is_from_provider(const std::optional<SessionGrant>& session) {
  return session && session->parent_key.starts_with(kProviderMark);
}

// Null: the user, its trust or the provider is gone.
Task<Result<identity::ProviderPtr>> provider_of_session(Call& call, const SessionGrant& session) {
  object::Directory& directory = call.store().directory();
  const auto trust_id = parse_decimal(std::string_view(session.parent_key).substr(1));
  const auto user = co_await directory.find_user(session.user, call.context());
  if (!trust_id || user.code() == Errc::not_found) co_return identity::ProviderPtr();
  if (!user) co_return user.error();
  if (*trust_id == 0) co_return (*user)->provider;
  const auto trust = std::ranges::find((*user)->trusts, *trust_id, &identity::Trust::id);
  if (trust == (*user)->trusts.end()) co_return identity::ProviderPtr();
  const client::CallContext context{.deadline = call.context().deadline, .cancel = call.context().cancel};
  CO_TRY(const identity::CatalogPtr catalog, co_await directory.catalog().read(context));
  co_return catalog->provider_with(trust->provider);
}

Task<S3Result<Credentials>> find_provider_credentials(Call& call, SessionGrant session, std::string_view token) {
  CO_TRY(const auto found, co_await provider_of_session(call, session));
  if (!found || found->disabled) co_return Code::InvalidToken;
  const identity::Provider& provider = *found;
  TemporaryCredentials expected = issue_credentials(session, provider.signing_key);
  static_assert(identity::kRetiredKeySeconds >= kLongestSessionSeconds);
  for (const identity::Provider::RetiredKey& retired : provider.retired_keys) {
    if (equal_secret(expected.token, token)) break;
    if (session.expires_unix_s <= retired.retired_unix_ns / 1'000'000'000 + kLongestSessionSeconds)
      expected = issue_credentials(session, retired.key);
  }
  if (!equal_secret(expected.token, token)) co_return Code::InvalidToken;
  if (session.expires_unix_s <= call.now_unix_ns() / 1'000'000'000) co_return Code::ExpiredToken;
  co_return Credentials{.secret = std::move(expected.secret), .session = std::move(session)};
}

Task<Result<access::Principal>> principal_of_signer(Call& call, const Credentials& credentials) {
  if (!is_from_provider(credentials.session))
    return objects::principal_of_key(call.store(), credentials.key, call.context());
  return objects::principal_of_user(call.store(), credentials.session->user, credentials.session->user_id,
                                    call.context());
}

// A key that may do nothing but assume a role must still get the role's rights, so its Allow statements don't count.
S3Result<void> keep_key_denials(access::Principal& role, const object::ObjectStore::AccessKey& key) {
  if (!key.parsed_policy || std::ranges::all_of(key.parsed_policy->statements(), &access::Statement::allows)) return {};
  TRY(auto denials, access::only_denials_of(key.policy));
  role.key_policy = std::make_shared<access::Policy>(std::move(denials));
  return {};
}

}  // namespace

std::string new_temporary_access_key(Rng& rng) { return fmt::format("{}{:016X}", kTemporaryPrefix, rng.next()); }

bool is_temporary_access_key(std::string_view access_key) { return access_key.starts_with(kTemporaryPrefix); }

TemporaryCredentials issue_credentials(const SessionGrant& grant, std::string_view parent_secret) {
  const std::string claims = fmt::format("{}\n{}\n{}\n{}\n{}{}{}\n{}", grant.access_key, grant.parent_key, grant.user,
                                         grant.user_id.to_string(), grant.expires_unix_s,
                                         grant.epoch.empty() ? "" : " ", grant.epoch, grant.policy);
  const auto sign = [&](std::string_view purpose) {
    return to_hex(hmac_sha256(std::as_bytes(std::span(parent_secret)), fmt::format("{}\n{}", purpose, claims)));
  };
  const std::string token = sign("cairn session token") + "\n" + claims;
  return {.secret = sign("cairn session secret").substr(0, 40), .token = to_base64(token)};
}

std::optional<SessionGrant> parse_session_token(std::string_view token) {
  const std::optional<std::string> text = from_base64(token);
  if (!text) return std::nullopt;
  std::string_view rest = *text;
  std::array<std::string, 6> lines;
  for (std::string& line : lines) {
    const size_t end = rest.find('\n');
    if (end == std::string_view::npos) return std::nullopt;
    line = rest.substr(0, end);
    rest.remove_prefix(end + 1);
  }
  const auto user_id = Id128::parse(lines[4]);
  const size_t blank = lines[5].find(' ');
  const auto expires = parse_decimal<int64_t>(std::string_view(lines[5]).substr(0, blank));
  if (!user_id || !expires) return std::nullopt;
  std::string epoch = blank == std::string::npos ? std::string() : lines[5].substr(blank + 1);
  return SessionGrant{lines[1], lines[2], lines[3], *user_id, *expires, std::string(rest), std::move(epoch)};
}

Task<S3Result<std::string>> session_epoch(Call& call, std::string caller, std::string role) {
  if (role == caller) role.clear();
  const std::array<std::string, 2> names{std::move(caller), std::move(role)};
  std::string epochs;
  for (const std::string& name : names) {
    if (name.empty() || name == access::kAdministrator) continue;
    const auto user = co_await call.store().directory().find_user(name, call.context());
    if (user.code() == Errc::not_found) co_return Code::AccessDenied;
    if (!user) co_return to_s3_error(user.error());
    const std::string epoch = object::credential_epoch(**user);
    if (!epoch.empty()) epochs += fmt::format("{} {}\n", name, epoch);
  }
  co_return epochs.empty() ? std::string() : to_hex(sha256(epochs)).substr(0, 16);
}

Task<S3Result<Credentials>> find_credentials(Call& call, std::string_view access_key, std::string_view token) {
  std::optional<SessionGrant> session;
  if (is_temporary_access_key(access_key)) {
    session = parse_session_token(token);
    if (!session || session->access_key != access_key) co_return Code::InvalidToken;
    if (is_from_provider(session)) co_return co_await find_provider_credentials(call, *std::move(session), token);
  }
  auto key =
      co_await call.store().get_access_key(session ? session->parent_key : std::string(access_key), call.context());
  if (key.code() == Errc::not_found) co_return Code::InvalidAccessKeyId;
  if (!key) co_return to_s3_error(key.error());
  if (!session) co_return Credentials{.secret = key->secret_key, .key = *std::move(key)};
  TemporaryCredentials expected = issue_credentials(*session, key->secret_key);
  if (!equal_secret(expected.token, token)) co_return Code::InvalidToken;
  if (session->expires_unix_s <= call.now_unix_ns() / 1'000'000'000) co_return Code::ExpiredToken;
  co_return Credentials{.secret = std::move(expected.secret), .key = *std::move(key), .session = std::move(session)};
}

Answer sign_in(Call& call, Credentials credentials) {
  CO_TRY(access::Principal principal, as_s3_result(co_await principal_of_signer(call, credentials)));
  if (const std::optional<SessionGrant>& session = credentials.session) {
    call.parent_key = credentials.key.access_key;
    std::string caller = principal.user;
    // Whoever has the key's secret can sign any token, so the right to act as another user is checked at each use.
    if (session->user != principal.user) {
      const access::Decision may =
          access::authorize(principal, access::Action::assume_role, {.account = session->user}, call.facts);
      if (may != access::Decision::allowed) co_return Code::AccessDenied;
      CO_TRY(principal, as_s3_result(co_await objects::principal_of_user(call.store(), session->user, session->user_id,
                                                                         call.context())));
      CO_TRY(keep_key_denials(principal, credentials.key));
    }
    CO_TRY(const std::string epoch, co_await session_epoch(call, std::move(caller), session->user));
    if (epoch != session->epoch)
      co_return S3Error(Code::AccessDenied,
                        "These temporary credentials ended when a user was disabled. Get new ones.");
    if (!session->policy.empty()) {
      auto policy = access::Policy::parse(session->policy, access::Policy::Kind::identity);
      if (!policy) co_return Code::InvalidToken;
      principal.session_policy = std::make_shared<access::Policy>(*std::move(policy));
    }
  }
  call.requester.set_principal(std::move(principal));
  co_return S3Result<void>();
}

void audit_bucket_change(const Call& call, std::string_view verb) {
  std::string origin;
  if (is_temporary_access_key(call.authorization.access_key)) origin = " as user " + call.user();
  if (!call.parent_key.empty()) origin += ", issued to access key " + call.parent_key;
  log::audit(fmt::format("s3: access key {} at {} {} bucket {}{}", call.authorization.access_key, call.request.peer(),
                         verb, call.bucket, origin));
}

}  // namespace cairn::s3
