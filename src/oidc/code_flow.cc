#include "oidc/code_flow.h"

#include <fmt/format.h>

#include <span>
#include <utility>

#include "base/base64.h"
#include "base/log.h"
#include "base/sha256.h"
#include "system/uri.h"

namespace cairn::oidc {
namespace {

using nlohmann::json;

std::string form_value(std::string_view text) { return system::uri_encode(text, false); }
std::string hash_of(const std::string& text) { return to_base64url(sha256(text)); }
std::string nonce_of(const std::string& verifier) { return hash_of("nonce " + verifier); }

Error logged_outage(const Error& cause) {
  LOG(warn, "oidc: a login has failed: {}", cause.message());
  return issuer_unreachable();
}

// Errors: unauthenticated, if only the code is refused; unavailable.
Task<Result<std::string>> request_tokens(Issuer& issuer, const LoginCode& login) {
  const Settings& settings = issuer.settings();
  object::HttpCaller::Request request{
      .url = issuer.endpoints().token,
      .headers = {"Content-Type: application/x-www-form-urlencoded"},
      .body = fmt::format("grant_type=authorization_code&code={}&code_verifier={}&redirect_uri={}",
                          form_value(login.code), form_value(login.verifier), form_value(login.redirect_uri))};
  if (!settings.client_secret.empty() && issuer.endpoints().takes_basic) {
    const std::string pair = form_value(settings.client_id) + ":" + form_value(settings.client_secret);
    request.headers.push_back("Authorization: Basic " + to_base64(std::as_bytes(std::span(pair))));
  } else {
    request.body += "&client_id=" + form_value(settings.client_id);
    if (!settings.client_secret.empty()) request.body += "&client_secret=" + form_value(settings.client_secret);
  }
  CO_TRY(auto response, co_await issuer.call(std::move(request)));
  const json refusal = response.status == 200 ? json() : parse_object(response.body);
  // A refused code says nothing about the client: Entra ID checks the code first.
  const std::string error(text_claim(refusal, "error"));
  const bool refuses_client = response.status == 401 || error == "invalid_client" || error == "unauthorized_client";
  if (refuses_client || response.status == 200) issuer.note_client(refuses_client);
  if (response.status == 200) co_return std::move(response.body);
  if (error == "invalid_grant")
    co_return Error(Errc::unauthenticated,
                    "the provider has refused the login's code, which may have expired; log in again");
  co_return Error(Errc::unavailable, fmt::format("the token endpoint responds with HTTP status {}: {} {}",
                                                 response.status, excerpt(text_claim(refusal, "error")),
                                                 excerpt(text_claim(refusal, "error_description"))));
}

Task<Result<void>> add_user_info(Issuer& issuer, std::string access_token, Token& token) {
  if (access_token.empty() || !is_visible_ascii(access_token))
    co_return Error(Errc::unavailable, "the token endpoint has sent no valid access token");
  const object::HttpCaller::Request request{.url = issuer.endpoints().userinfo,
                                            .headers = {"Authorization: Bearer " + access_token}};
  CO_TRY(const std::string text, co_await issuer.get(request));
  json info = parse_object(text);
  if (text_claim(info, "sub") != token.subject)
    co_return Error(Errc::unavailable, "the UserInfo endpoint has sent no plain JSON about the token's subject");
  info.update(token.claims);
  token.claims = std::move(info);
  co_return Result<void>();
}

}  // namespace

Task<Result<LoginStart>> start_login(IssuerPtr issuer, std::string redirect_uri, Rng& rng) {
  CO_TRY(co_await issuer->load());
  Sha256 secret{};
  rng.fill(secret);
  const std::string verifier = to_base64url(secret);
  const std::string state = hash_of("state " + verifier);
  const std::string& endpoint = issuer->endpoints().authorization;
  std::string url = fmt::format(
      "{}{}response_type=code&client_id={}&redirect_uri={}&scope={}&state={}&nonce={}"
      "&code_challenge={}&code_challenge_method=S256",
      endpoint, endpoint.contains('?') ? '&' : '?', form_value(issuer->settings().client_id), form_value(redirect_uri),
      form_value(issuer->settings().scopes), state, nonce_of(verifier), hash_of(verifier));
  co_return LoginStart{std::move(url), state, verifier};
}

Task<Result<Token>> redeem_code(IssuerPtr issuer, LoginCode login, const WallClock& wall_clock) {
  const Settings& settings = issuer->settings();
  CO_TRY(co_await issuer->load());
  // One provider must never be sent the code of another.
  if ((issuer->endpoints().names_issuer || !login.issuer.empty()) && login.issuer != settings.issuer)
    co_return Error(Errc::unauthenticated, "the response is not from the provider at which the login has begun");
  const Result<std::string> text = co_await request_tokens(*issuer, login);
  if (!text) co_return text.code() == Errc::unauthenticated ? text.error() : logged_outage(text.error());
  const json tokens = parse_object(*text);
  CO_TRY(Token token, Token::parse(text_claim(tokens, "id_token")));
  CO_TRY(co_await issuer->verify(token, wall_clock.unix_ns()));
  if (text_claim(token.claims, "nonce") != nonce_of(login.verifier))
    co_return Error(Errc::unauthenticated, "the token belongs to another login");

  const auto lacks = [&](const std::string& name) {
    return !name.empty() && find_claim(token.claims, name) == nullptr;
  };
  if (!issuer->endpoints().userinfo.empty() && (lacks(settings.groups_claim) || lacks(settings.name_claim))) {
    const Result<void> added = co_await add_user_info(*issuer, text_claim(tokens, "access_token"), token);
    // An outage must not read as "in no group".
    if (!added && lacks(settings.groups_claim)) co_return logged_outage(added.error());
  }
  co_return token;
}

// A server authenticates the client before it looks at the code (RFC 6749, section 4.1.3).
Task<Result<void>> check_client(IssuerPtr issuer, std::string redirect_uri) {
  const LoginCode login{.code = "cairn-oidc-test", .verifier = hash_of(""), .redirect_uri = std::move(redirect_uri)};
  const Result<std::string> text = co_await request_tokens(*issuer, login);
  if (text) co_return Error(Errc::unavailable, "the token endpoint accepts a code that it has not issued");
  if (text.code() != Errc::unauthenticated) co_return text.error();
  co_return Result<void>();
}

}  // namespace cairn::oidc
