#include "admin/auth/authenticator.h"

#include <fmt/format.h>

#include "base/sha256.h"
#include "base/typed_text.h"
#include "file/codec.h"

namespace cairn::admin {
namespace {

constexpr std::string_view kDelegationScheme = "Delegated ";
// Outlasts an election.
constexpr Duration kTokenReadTimeout = seconds(15);
// Well within the 10 s that Prometheus waits by default.
constexpr Duration kRememberedReadTimeout = seconds(3);

Error wrong_admin_token() {
  return {Errc::unauthenticated,
          "the admin token is missing or wrong: send 'Authorization: Bearer TOKEN'; the token is in the file "
          "admin_token in the data directory, and 'cairn token create' makes others"};
}

}  // namespace

std::optional<std::string_view> bearer_token(std::string_view authorization) {
  constexpr std::string_view kScheme = "bearer ";
  if (lower_case(authorization.substr(0, kScheme.size())) != kScheme) return std::nullopt;
  const size_t begin = authorization.find_first_not_of(' ', kScheme.size());
  if (begin == std::string_view::npos) return std::nullopt;
  return authorization.substr(begin);
}

Task<Result<Principal>> Authenticator::authenticate(const Request* request, InOutage in_outage) {
  const std::optional<std::string_view> text = bearer_token(request->authorization);
  if (text && is_admin_token(*text)) co_return Principal{.role = Role::administrator};
  if (text && parse_login_token(*text)) co_return co_await logins_.verify(std::string(*text));
  const std::optional<std::string_view> name = name_in_token(text.value_or(""));
  if (!name) co_return wrong_admin_token();

  const Result<TokenRecord> record = co_await find_token(std::string(*name), in_outage);
  if (!record && record.code() != Errc::not_found) {
    // The cause may name devices and addresses, and the caller is unknown.
    co_return Error(Errc::unavailable,
                    "the token can't be verified while the metadata store is unavailable; try again, or use the admin "
                    "token from the data directory");
  }
  if (!record || !record->matches(*text)) {
    co_return Error(Errc::unauthenticated,
                    "the token is mistyped, has been removed, belongs to another cluster, or was created by a user who "
                    "is no longer "
                    "an administrator; 'cairn token create' makes a new one");
  }
  if (wall_clock_.unix_ns() >= record->principal.expires_unix_ns) {
    co_return Error(Errc::unauthenticated,
                    fmt::format("token '{}' has expired; 'cairn token create' makes a new one", *name));
  }
  co_return record->principal;
}

Task<Result<TokenRecord>> Authenticator::find_token(std::string name, InOutage in_outage) {
  const auto recall = [&]() -> const TokenRecord* {
    const auto found = remembered_.find(name);
    const bool is_usable =
        in_outage == InOutage::use_remembered && found != remembered_.end() && clock_.now() < found->second.until;
    return is_usable ? &found->second.record : nullptr;
  };
  const Time asked = clock_.now();
  TokenStore store(client_, asked + (recall() != nullptr ? kRememberedReadTimeout : kTokenReadTimeout));
  Result<TokenRecord> record = co_await store.find(name);
  if (record && !record->created_by.empty()) {
    const Result<bool> is_valid = co_await has_valid_creator(*record, &store);
    if (!is_valid || !*is_valid) record = is_valid ? Error(Errc::not_found) : is_valid.error();
  }
  if (record) {
    if (!remembered_.contains(name))
      std::erase_if(remembered_, [&](const auto& item) { return item.second.until <= asked; });
    remembered_.insert_or_assign(name, Remembered{.record = *record, .until = asked + kRememberTime});
  } else if (record.code() == Errc::not_found) {
    remembered_.erase(name);
  } else if (const TokenRecord* remembered = recall()) {
    co_return *remembered;
  }
  co_return record;
}

Task<Result<bool>> Authenticator::has_valid_creator(TokenRecord token, TokenStore* store) {
  while (!token.created_by.empty()) {
    if (const std::string user = Principal{.name = token.created_by}.user(); !user.empty())
      co_return co_await logins_.is_administrator(user, token.created_unix_ns);
    Result<TokenRecord> creator = co_await store->find(token.created_by);
    if (!creator && creator.code() != Errc::not_found) co_return creator.error();
    // Earlier releases kept a token when its creator was removed, and clients rely on it.
    if (!creator || !creator->has_created(token)) break;
    token = *std::move(creator);
  }
  co_return true;
}

bool Authenticator::is_admin_token(std::string_view token) const {
  return !token.empty() && (equal_secret(token, admin_token_) || equal_secret(token, other_admin_token_));
}

std::string Authenticator::delegate(const Principal& principal) const {
  if (principal.name.empty()) return "Bearer " + admin_token_;
  return std::string(kDelegationScheme) + file::encode(admin_token_, principal);
}

Result<Principal> Authenticator::accept_delegation(std::string_view credential) const {
  std::string token(bearer_token(credential).value_or(""));
  Principal principal{.role = Role::administrator};
  if (credential.starts_with(kDelegationScheme) &&
      !file::decode(credential.substr(kDelegationScheme.size()), token, principal)) {
    return Error(Errc::protocol_error, "the principal of a forwarded admin request can't be parsed");
  }
  if (!is_admin_token(token)) return wrong_admin_token();
  return principal;
}

}  // namespace cairn::admin
