#include "gateway/swift/auth/tokens.h"

#include <fmt/format.h>

#include "base/decimal.h"
#include "base/hex.h"
#include "base/sha256.h"
#include "gateway/http/scheme.h"
#include "gateway/swift/objects/attributes.h"
#include "object/credential_epoch.h"

namespace cairn::swift {
namespace {

using AccessKey = object::ObjectStore::AccessKey;

constexpr std::string_view kTokenPrefix = "AUTH_tk";
constexpr int64_t kTokenSeconds = 24 * 3600;
constexpr size_t kTokenSignatureDigits = 32;

// "AUTH_tk" SIGNATURE EXPIRES "." ACCESS_KEY
Task<Outcome<std::string>> make_token(Call& call, const AccessKey& key, int64_t expires_unix_s) {
  const auto epoch = co_await object::read_credential_epoch(call.store(), key.user, call.requester.context());
  if (!epoch) co_return epoch.code() == Errc::not_found ? Failure{401} : call.failure(epoch.error());
  const std::string claims = fmt::format("{}.{}", expires_unix_s, key.access_key);
  // With an empty epoch, this is the signature that gateways of earlier releases verify.
  const std::string signature =
      to_hex(hmac_sha256(std::as_bytes(std::span(key.secret_key)), "cairn swift token" + *epoch + "\n" + claims));
  co_return fmt::format("{}{}{}", kTokenPrefix, signature.substr(0, kTokenSignatureDigits), claims);
}

Task<Outcome<AccessKey>> find_key(Call& call, std::string_view access_key) {
  auto key = co_await call.store().get_access_key(std::string(access_key), call.requester.context());
  if (!key) co_return key.code() == Errc::not_found ? Failure{401} : call.failure(key.error());
  co_return *std::move(key);
}

Answer sign_in_with_key(Call& call, const AccessKey& key) {
  auto principal = co_await objects::principal_of_key(call.store(), key, call.requester.context());
  if (!principal)
    co_return principal.code() == Errc::permission_denied ? Failure{401, "The user is disabled."}
                                                          : call.failure(principal.error());
  call.requester.set_principal(*std::move(principal));
  call.access_key = key.access_key;
  co_return Outcome<void>();
}

}  // namespace

Answer issue_token(Call& call) {
  if (call.request.method() != http::Method::get) co_return Failure{405};
  const http::Headers& headers = call.headers();
  const std::string user = decoded_header(headers.get("x-auth-user").value_or(headers.value("x-storage-user")));
  const std::string_view secret = headers.get("x-auth-key").value_or(headers.value("x-storage-pass"));
  const size_t colon = user.find(':');
  const Failure refused{401, "Send X-Auth-User: NAME:ACCESS_KEY and X-Auth-Key: SECRET_KEY of one of the user's keys."};
  if (colon == std::string::npos) co_return refused;
  const Outcome<AccessKey> key = co_await find_key(call, std::string_view(user).substr(colon + 1));
  if (!key) co_return key.error().status == 401 ? refused : key.error();
  if (!equal_secret(key->secret_key, secret) || key->user != user.substr(0, colon)) co_return refused;
  CO_TRY(co_await sign_in_with_key(call, *key));
  CO_TRY(const std::string token, co_await make_token(call, *key, call.now_unix_ns() / 1'000'000'000 + kTokenSeconds));
  call.response.set_header("X-Auth-Token", token);
  call.response.set_header("X-Storage-Token", token);
  call.response.set_header("X-Auth-Token-Expires", std::to_string(kTokenSeconds));
  call.response.set_header("X-Storage-Url", fmt::format("{}/v1/{}{}", http::origin_of(call.request), kAccountPrefix,
                                                        s3::uri_encode(key->user, false)));
  call.response.set_header("Cache-Control", "no-store");
  co_return co_await send(call, 200);
}

bool is_own_token(std::string_view token) { return token.starts_with(kTokenPrefix); }

std::optional<TokenClaims> parse_token(std::string_view token) {
  const std::string_view claims = token.substr(std::min(token.size(), kTokenPrefix.size() + kTokenSignatureDigits));
  const size_t dot = claims.find('.');
  const auto expires = parse_decimal<int64_t>(claims.substr(0, dot));
  if (!is_own_token(token) || dot == std::string_view::npos || !expires) return std::nullopt;
  return TokenClaims{*expires, claims.substr(dot + 1)};
}

Answer sign_in_with_token(Call& call, std::string_view token) {
  const std::optional<TokenClaims> claims = parse_token(token);
  if (!claims || claims->expires_unix_s <= call.now_unix_ns() / 1'000'000'000) co_return Failure{401};
  CO_TRY(const AccessKey key, co_await find_key(call, claims->access_key));
  CO_TRY(const std::string expected, co_await make_token(call, key, claims->expires_unix_s));
  if (!equal_secret(expected, token)) co_return Failure{401};
  co_return co_await sign_in_with_key(call, key);
}

}  // namespace cairn::swift
