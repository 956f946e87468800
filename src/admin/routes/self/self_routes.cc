// What a user who has logged in may do without a role: manage its own access keys and its password.
#include <fmt/format.h>

#include <string>
#include <utility>
#include <vector>

#include "admin/auth/user_logins.h"
#include "admin/console/login_limiter.h"
#include "admin/requests/input.h"
#include "admin/requests/page.h"
#include "admin/routes/access_keys/access_key_routes.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/shares/share_routes.h"
#include "admin/routes/shares/share_store.h"
#include "base/printable.h"
#include "base/time.h"
#include "object/directory.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxOwnKeys = 20;
constexpr size_t kMinOwnPasswordBytes = 8;

Task<Result<object::UserPtr>> calling_user(const Call& call) {
  const Principal& principal = *call.request.principal;
  if (principal.user().empty())
    co_return Error(Errc::invalid_argument, "this token belongs to no user; set CAIRN_TOKEN to one from 'cairn login'");
  CO_TRY(object::UserPtr user, co_await call.directory().find_user(principal.user(), call.within()));
  if (user->id != principal.id) co_return Error(Errc::unauthenticated, "the user has been removed");
  co_return user;
}

Task<Result<std::vector<object::ObjectStore::AccessKey>>> keys_of_user(const Call& call, object::UserPtr user) {
  CO_TRY(auto keys, co_await call.api.objects.list_access_keys(call.within()));
  std::erase_if(keys, [&](const auto& key) { return key.user_id != user->id; });
  co_return keys;
}

JsonTask show_self(const Call& call) {
  CO_TRY(const object::UserPtr user, co_await calling_user(call));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  json answer = memberships_json(*user, *catalog);
  answer["user"] = user->name;
  answer["display_name"] = user->display_name;
  answer["expires_unix_ns"] = call.request.principal->expires_unix_ns;
  co_return answer;
}

JsonTask change_password(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"password", "new_password"}));
  CO_TRY(std::string current, text_member(body, "password", kMaxBodyBytes));
  CO_TRY(std::string wanted, text_member(body, "new_password", kMaxBodyBytes));
  CO_TRY(const object::UserPtr user, co_await calling_user(call));
  if (!user->outside_id.empty())
    co_return Error(Errc::invalid_argument, "change your password at your identity provider");
  if (wanted.size() < kMinOwnPasswordBytes)
    co_return Error(Errc::invalid_argument,
                    fmt::format("the new password needs at least {} bytes", kMinOwnPasswordBytes));
  if (call.api.password_attempts.charge(call.request.peer, call.api.clock.now()))
    co_return Error(Errc::busy, "too many wrong passwords; try again in a minute");
  const auto proven = co_await UserLogins(call.api.objects, call.api.passwords, call.api.clock, call.api.wall_clock)
                          .log_in(user->name, current);
  // Not unauthenticated, which would end the console's session.
  if (proven.code() == Errc::unauthenticated) co_return Error(Errc::permission_denied, "the current password is wrong");
  if (!proven) co_return proven.error();
  call.api.password_attempts.refund(call.request.peer);
  PasswordChange change{.user = user, .password = std::move(wanted), .replaces = std::move(current)};
  co_return co_await store_password(call, std::move(change));
}

JsonTask list_own_keys(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const object::UserPtr user, co_await calling_user(call));
  CO_TRY(auto keys, co_await keys_of_user(call, user));
  co_return co_await page_of_keys(call, std::move(page), std::move(keys), call.api.wall_clock.unix_ns());
}

JsonTask create_own_key(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"note", "valid_seconds", "policy"}));
  CO_TRY(auto key, new_access_key(call, body));
  CO_TRY(const object::UserPtr user, co_await calling_user(call));
  CO_TRY(const auto existing, co_await keys_of_user(call, user));
  if (existing.size() >= kMaxOwnKeys)
    co_return Error(Errc::condition_failed, fmt::format("you can have {} access keys; remove one first", kMaxOwnKeys));
  key.user = user->name;
  key.user_id = user->id;
  co_return co_await store_access_key(call, body, std::move(key));
}

JsonTask delete_own_key(const Call& call) {
  CO_TRY(const object::UserPtr user, co_await calling_user(call));
  const auto key = co_await call.api.objects.get_access_key(call.name, call.within());
  if (!key && key.code() != Errc::not_found) co_return key.error();
  if (!key || key->user_id != user->id)
    co_return Error(Errc::not_found, fmt::format("you have no access key '{}'", printable(call.name)));
  CO_TRY(co_await call.api.objects.remove_access_key(call.name, call.within()));
  co_return json{{"deleted", call.name}};
}

}  // namespace

std::vector<Route> self_routes() {
  return {
      {"GET", "/v1/self", kLogins, &show_self},
      {"POST", "/v1/self/password", kLogins, &change_password, Input::body},
      {"GET", "/v1/self/keys", kLogins, &list_own_keys, Input::page},
      {"POST", "/v1/self/keys", kLogins, {&create_own_key, 201}, Input::body},
      {"DELETE", "/v1/self/keys/{}", kLogins, &delete_own_key},
  };
}

}  // namespace cairn::admin
