#include "admin/console/single_sign_on.h"

#include <utility>

#include "admin/auth/user_logins.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "base/log.h"
#include "oidc/code_flow.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

constexpr size_t kMaxSignOnBytes = 8192;

// Other causes may name devices and addresses, and the caller is unknown.
Error sign_on_error(const Error& cause) {
  if (cause.code() == Errc::unauthenticated || cause.code() == Errc::permission_denied) return cause;
  LOG(warn, "admin: single sign-on has failed: {}", cause.to_string());
  return {Errc::unavailable, "the login can't be verified now; try again, or see the node's log"};
}

Result<std::string> sign_on_member(const json& body, const char* name) {
  TRY(std::string text, text_member(body, name, kMaxSignOnBytes));
  if (text.empty()) return Error(Errc::invalid_argument, std::string("the login lacks its ") + name);
  return text;
}

}  // namespace

Task<Result<Response>> SingleSignOn::list() {
  const auto sources = co_await federation_.sources(call_context());
  if (!sources) co_return sign_on_error(sources.error());
  json names = json::array();
  for (const auto& source : *sources) {
    if (!source.issuer->settings().client_id.empty()) names.push_back(source.provider->name);
  }
  co_return json_response({{"providers", std::move(names)}});
}

Task<Result<oidc::Federation::Source>> SingleSignOn::find(std::string name) {
  const auto sources = co_await federation_.sources(call_context());
  if (!sources) co_return sign_on_error(sources.error());
  for (const auto& source : *sources) {
    if (source.provider->name == name && !source.issuer->settings().client_id.empty()) co_return source;
  }
  co_return Error(Errc::not_found, "this provider has been disabled or removed; reload the page");
}

Task<Result<Response>> SingleSignOn::start(const Request* call) {
  CO_TRY(const json body, parse_body(*call, {"provider", "redirect_uri"}));
  CO_TRY(std::string name, sign_on_member(body, "provider"));
  CO_TRY(std::string redirect_uri, sign_on_member(body, "redirect_uri"));
  CO_TRY(const auto source, co_await find(std::move(name)));
  CO_TRY(const auto login, co_await oidc::start_login(source.issuer, std::move(redirect_uri), rng_));
  co_return json_response({{"url", login.url}, {"state", login.state}, {"verifier", login.verifier}});
}

Task<Result<std::string>> SingleSignOn::finish(const Request* call) {
  CO_TRY(const json body, parse_body(*call, {"provider", "redirect_uri", "verifier", "code", "iss"}));
  oidc::LoginCode login;
  CO_TRY(std::string name, sign_on_member(body, "provider"));
  CO_TRY(login.redirect_uri, sign_on_member(body, "redirect_uri"));
  CO_TRY(login.verifier, sign_on_member(body, "verifier"));
  CO_TRY(login.code, sign_on_member(body, "code"));
  CO_TRY(login.issuer, text_member(body, "iss", kMaxSignOnBytes));
  CO_TRY(const auto source, co_await find(std::move(name)));
  CO_TRY(const oidc::Token token, co_await oidc::redeem_code(source.issuer, std::move(login), wall_clock_));
  const auto admitted = co_await federation_.admit_verified(source, token, call_context());
  if (!admitted) co_return sign_on_error(admitted.error());
  co_return issue_login_token(*admitted->user, wall_clock_.unix_ns());
}

}  // namespace cairn::admin
