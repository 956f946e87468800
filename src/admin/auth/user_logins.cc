#include "admin/auth/user_logins.h"

#include <fmt/format.h>

#include <array>
#include <span>
#include <utility>

#include "admin/auth/password_hasher.h"
#include "base/decimal.h"
#include "base/hex.h"
#include "base/sha256.h"
#include "ldap/service.h"
#include "object/directory.h"

namespace cairn::admin {
namespace {

constexpr std::string_view kLoginTokenPrefix = "cairn_~";
// Outlasts an election.
constexpr Duration kLoginReadTimeout = seconds(15);
// By identity::AdminRole.
constexpr std::array<Role, 4> kRolesOfLogins = {Role::user, Role::viewer, Role::operator_role, Role::administrator};

std::string sign_login(const object::User& user, int64_t expires_unix_ns) {
  const std::string claims = fmt::format("{}{}~{}~", kLoginTokenPrefix, user.name, expires_unix_ns);
  const std::string key = user.login_secret + (user.provider ? user.provider->signing_key : "");
  return claims + to_hex(hmac_sha256(std::as_bytes(std::span(key)), claims));
}

bool may_log_in(const object::User& user) { return !user.disabled && !user.login_secret.empty(); }

// The cause may name devices and addresses, and the caller is unknown.
Error unverified_login() {
  return {Errc::unavailable,
          "the login can't be verified while the metadata store is unavailable; try again, or use the admin token from "
          "the data directory"};
}

}  // namespace

std::optional<LoginClaims> parse_login_token(std::string_view text) {
  if (!text.starts_with(kLoginTokenPrefix)) return std::nullopt;
  text.remove_prefix(kLoginTokenPrefix.size());
  const size_t first = text.find('~');
  const size_t last = text.rfind('~');
  if (first == last) return std::nullopt;
  const auto expires = parse_decimal<int64_t>(text.substr(first + 1, last - first - 1));
  if (!expires) return std::nullopt;
  return LoginClaims{std::string(text.substr(0, first)), *expires};
}

std::string issue_login_token(const object::User& user, int64_t now_unix_ns) {
  return sign_login(user, now_unix_ns + UserLogins::kLoginTime.ns);
}

// Local users come first, so that they never wait for a directory.
Task<Result<std::string>> UserLogins::log_in(std::string name, std::string password) const {
  Result<std::string> token = co_await log_in_locally(name, password);
  if (token.code() != Errc::unauthenticated || directories_ == nullptr || !name.contains('@')) co_return token;
  const ldap::Credentials login{std::move(name), std::move(password)};
  const Result<object::UserPtr> user = co_await directories_->log_in(login, false);
  if (user.code() == Errc::not_found) co_return token;
  // Attempts in an outage are not limited, so a wrong local password must not look like one.
  if (user.code() == Errc::unavailable && object::check_directory_name("a user", login.name)) {
    const auto local =
        co_await objects_.directory().find_user(login.name, {.deadline = clock_.now() + kLoginReadTimeout});
    if (local ? !(*local)->password_hash.empty() : local.code() != Errc::not_found) co_return token;
  }
  if (!user) co_return user.error();
  co_return issue_login_token(**user, wall_clock_.unix_ns());
}

Task<Result<std::string>> UserLogins::log_in_locally(std::string name, std::string password) const {
  const Error wrong(Errc::unauthenticated,
                    "the user's name or password is wrong, or the user is disabled or has no login; an administrator "
                    "sets a password with 'cairn user password'");
  if (hasher_ == nullptr || !object::check_directory_name("a user", name)) co_return wrong;
  const auto user = co_await objects_.directory().find_user(name, {.deadline = clock_.now() + kLoginReadTimeout});
  if (!user && user.code() != Errc::not_found) co_return unverified_login();
  std::string stored = user && may_log_in(**user) ? (*user)->password_hash : std::string();
  CO_TRY(const bool matches, co_await hasher_->matches(std::move(password), std::move(stored)));
  if (!matches || !may_log_in(**user)) co_return wrong;
  co_return issue_login_token(**user, wall_clock_.unix_ns());
}

Task<Result<Principal>> UserLogins::verify(std::string token) const {
  const Error ended(Errc::unauthenticated, "the login has expired or has been ended; 'cairn login' starts a new one");
  const std::optional<LoginClaims> claims = parse_login_token(token);
  if (!claims || claims->expires_unix_ns <= wall_clock_.unix_ns()) co_return ended;
  const auto found =
      co_await objects_.directory().find_user(claims->user, {.deadline = clock_.now() + kLoginReadTimeout});
  if (!found) co_return found.code() == Errc::not_found ? ended : unverified_login();
  const object::User& user = **found;
  if (!may_log_in(user) || !equal_secret(sign_login(user, claims->expires_unix_ns), token)) co_return ended;
  if (!objects_.directory().is_active(user)) co_return ended;
  co_return Principal{.name = std::string(kLoginPrefix) + user.name,
                      .id = user.id,
                      .role = kRolesOfLogins.at(std::to_underlying(user.rights.role)),
                      .expires_unix_ns = claims->expires_unix_ns};
}

Task<Result<bool>> UserLogins::is_administrator(std::string name, int64_t existed_at_unix_ns) const {
  const auto found = co_await objects_.directory().find_user(name, {.deadline = clock_.now() + kLoginReadTimeout});
  if (found.code() == Errc::not_found) co_return false;
  if (!found) co_return unverified_login();
  const object::User& user = **found;
  co_return user.created_unix_ns <= existed_at_unix_ns && !user.disabled && objects_.directory().is_active(user) &&
      user.rights.role == identity::AdminRole::administrator;
}

}  // namespace cairn::admin
