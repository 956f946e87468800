// Named tokens. A token's text leaves the node only in the response to its creation.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <ranges>
#include <utility>
#include <vector>

#include "admin/auth/scope.h"
#include "admin/auth/token_store.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "base/rng.h"
#include "base/time.h"
#include "client/client.h"

namespace cairn::admin {
namespace {

constexpr uint64_t kDefaultValidSeconds = uint64_t{90} * 24 * 3600;

json principal_json(const Principal& principal) {
  return {{"name", nullable_text(principal.name)},
          {"role", role_name(principal.role)},
          {"scope", nullable_text(principal.scope)},
          {"expires_unix_ns", nullable_time(principal.expires_unix_ns)}};
}

struct NewToken {
  TokenRecord record;
  std::string text;
};

Result<NewToken> make_token(const Call& call) {
  TRY(const json body, parse_body(call.request, {"name", "role", "scope", "valid_seconds"}));
  Principal principal;
  TRY(principal.name, text_member(body, "name", kMaxNameBytes));
  TRY(check_token_name(principal.name));
  TRY(const std::string role, text_member(body, "role", kMaxNameBytes));
  const std::optional<Role> parsed = parse_role(role);
  if (!parsed) return Error(Errc::invalid_argument, fmt::format("'role' must be one of {}", kAllRoles.names()));
  principal.role = *parsed;
  // An empty one is refused: a script's unset variable must not yield a token for everything.
  if (has_member(body, "scope")) {
    TRY(principal.scope, text_member(body, "scope", kMaxNameBytes));
    TRY(check_scope_prefix(principal.scope));
    if (principal.role != Role::provisioner)
      return Error(Errc::invalid_argument, "only a provisioner can have a scope");
  }
  TRY(const Duration valid, validity_member(body, kDefaultValidSeconds));
  const int64_t now = call.api.wall_clock.unix_ns();
  principal.expires_unix_ns = now + valid.ns;
  principal.id = Id128::random(call.api.rng);
  const std::string text = new_token_text(principal.name, call.secrets);
  return NewToken{.record = {.principal = std::move(principal),
                             .hash = hash_of_token(text),
                             .created_unix_ns = now,
                             .created_by = call.request.principal->name},
                  .text = text};
}

TokenStore tokens_of(const Call& call) { return {call.api.client, call.within().deadline}; }

json token_json(const Call& call, const TokenRecord& token) {
  json answer = principal_json(token.principal);
  answer["created_unix_ns"] = token.created_unix_ns;
  answer["created_by"] = nullable_text(token.created_by);
  answer["expired"] = call.api.wall_clock.unix_ns() >= token.principal.expires_unix_ns;
  return answer;
}

JsonTask list_tokens(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const auto tokens, co_await tokens_of(call).list());
  for (const TokenRecord& token : tokens) {
    if (page.take(token.principal.name)) page.add(token_json(call, token));
  }
  co_return page.answer("tokens");
}

JsonTask create_token(const Call& call) {
  CO_TRY(const NewToken token, make_token(call));
  CO_TRY(co_await tokens_of(call).add(token.record));
  json answer = token_json(call, token.record);
  answer["token"] = token.text;
  co_return answer;
}

JsonTask recall_token(const Call& call) {
  CO_TRY(const NewToken token, make_token(call));
  CO_TRY(const TokenRecord stored, co_await tokens_of(call).find(token.record.principal.name));
  if (!stored.matches(token.text)) co_return Errc::not_found;
  json answer = token_json(call, stored);
  answer["token"] = token.text;
  co_return answer;
}

JsonTask show_token(const Call& call) {
  CO_TRY(const TokenRecord token, co_await tokens_of(call).find(call.name));
  co_return token_json(call, token);
}

JsonTask delete_token(const Call& call) {
  TokenStore store = tokens_of(call);
  CO_TRY(const TokenRecord first, co_await store.find(call.name));
  CO_TRY(const auto all, co_await store.list());
  std::vector<TokenRecord> doomed = {first};
  add_derived_tokens(doomed, all);
  const auto is_caller = [&](const TokenRecord& token) { return token.principal.name == call.request.principal->name; };
  if (std::ranges::any_of(doomed | std::views::drop(1), is_caller)) {
    co_return Error(Errc::condition_failed,
                    fmt::format("your token derives from '{}', and would be removed with it; create its successor "
                                "with the admin token or after 'cairn login'",
                                call.name));
  }
  json answer = {{"deleted", call.name}};
  for (const TokenRecord& token : doomed | std::views::drop(1))
    answer["warnings"].push_back(fmt::format("also removed token '{}', which derives from it", token.principal.name));
  CO_TRY(co_await store.remove_all(std::move(doomed)));
  co_await call.api.client.await_copies(call.api.client.system_group(), call.api.clock.now(), call.cancel);
  co_return answer;
}

JsonTask show_identity(const Call& call) { co_return principal_json(*call.request.principal); }

}  // namespace

std::vector<Route> token_routes() {
  return {
      {"GET", "/v1/identity", kAllRoles, &show_identity},
      {"GET", "/v1/tokens", kAdministrators, &list_tokens, Input::page},
      {"POST",
       "/v1/tokens",
       kAdministrators,
       {&create_token, 201},
       Input::body,
       Trait::none,
       Handler(&recall_token, 201)},
      {"GET", "/v1/tokens/{}", kAdministrators, &show_token},
      {"DELETE", "/v1/tokens/{}", kAdministrators, &delete_token},
  };
}

}  // namespace cairn::admin
