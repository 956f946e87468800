#include "admin/auth/token_routes.h"

#include <fmt/format.h>

#include <utility>

#include "admin/auth/scope.h"
#include "admin/auth/token_store.h"
#include "admin/requests/page.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

constexpr uint64_t kSecondsPerDay = uint64_t{24} * 3600;
constexpr uint64_t kDefaultValidSeconds = 90 * kSecondsPerDay;
constexpr uint64_t kMaxValidSeconds = 3650 * kSecondsPerDay;

TokenStore tokens_of(const ObjectCall& call) { return {call.context.client, call.within().deadline}; }

json text_or_null(const std::string& text) { return text.empty() ? json() : json(text); }

json principal_json(const Principal& principal) {
  return {{"name", text_or_null(principal.name)},
          {"role", role_name(principal.role)},
          {"scope", text_or_null(principal.scope)},
          {"expires_unix_ns", principal.expires_unix_ns == 0 ? json() : json(principal.expires_unix_ns)}};
}

json token_json(const ObjectCall& call, const TokenRecord& token) {
  json answer = principal_json(token.principal);
  answer["created_unix_ns"] = token.created_unix_ns;
  answer["created_by"] = text_or_null(token.created_by);
  answer["expired"] = call.context.wall_clock.unix_ns() >= token.principal.expires_unix_ns;
  return answer;
}

struct NewToken {
  TokenRecord record;
  std::string text;
};

Result<NewToken> make_token(const ObjectCall& call) {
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
  TRY(const uint64_t valid_seconds, number_member(body, "valid_seconds", kDefaultValidSeconds));
  if (valid_seconds == 0 || valid_seconds > kMaxValidSeconds) {
    return Error(Errc::invalid_argument,
                 fmt::format("'valid_seconds' must be from 1 to {}, which is 3650 days", kMaxValidSeconds));
  }
  const int64_t now = call.context.wall_clock.unix_ns();
  principal.expires_unix_ns = now + seconds(static_cast<int64_t>(valid_seconds)).ns;
  principal.id = Id128::random(call.context.rng);
  const std::string text = new_token_text(principal.name, call.secrets);
  return NewToken{.record = {.principal = std::move(principal),
                             .hash = hash_of_token(text),
                             .created_unix_ns = now,
                             .created_by = call.request.principal->name},
                  .text = text};
}

}  // namespace

JsonTask list_tokens(const ObjectCall& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const auto tokens, co_await tokens_of(call).list());
  json list = json::array();
  for (const TokenRecord& token : tokens) {
    if (page.take(token.principal.name)) list.push_back(token_json(call, token));
  }
  co_return page.answer("tokens", std::move(list));
}

JsonTask create_token(const ObjectCall& call) {
  CO_TRY(const NewToken token, make_token(call));
  CO_TRY(co_await tokens_of(call).add(token.record));
  json answer = token_json(call, token.record);
  answer["token"] = token.text;
  co_return answer;
}

JsonTask recall_token(const ObjectCall& call) {
  CO_TRY(const NewToken token, make_token(call));
  CO_TRY(const TokenRecord stored, co_await tokens_of(call).find(token.record.principal.name));
  if (!stored.matches(token.text)) co_return Errc::not_found;
  json answer = token_json(call, stored);
  answer["token"] = token.text;
  co_return answer;
}

JsonTask show_token(const ObjectCall& call) {
  CO_TRY(const TokenRecord token, co_await tokens_of(call).find(call.name));
  co_return token_json(call, token);
}

JsonTask delete_token(const ObjectCall& call) {
  CO_TRY(co_await tokens_of(call).remove(call.name));
  co_return json{{"deleted", call.name}};
}

JsonTask show_identity(const ObjectCall& call) { co_return principal_json(*call.request.principal); }

}  // namespace cairn::admin
