#include "admin/console/console.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "admin/auth/authenticator.h"
#include "admin/console/browser_request.h"
#include "admin/http_handler.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/serving/audit.h"
#include "base/audit_log.h"
#include "base/log.h"
#include "version/build_version.h"

namespace cairn::admin {
namespace {

constexpr std::string_view kCsrfHeader = "x-cairn-csrf";
constexpr std::string_view kSignOnCodePath = "/console/oidc/code";
constexpr size_t kMaxCredentialBytes = 1024;
// The page loads nothing from elsewhere, runs no inline script, and can't be framed. Its sandboxed frames start
// downloads from S3, whose address only the browser knows.
constexpr std::string_view kPagePolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-src http: https:; frame-ancestors 'none'";

Error not_logged_in() { return {Errc::unauthenticated, "the session has ended; log in again"}; }

Task<void> send_asset(const Asset* asset, const http::Request* request, http::ResponseWriter* response) {
  const bool compresses = http::list_has_token(request->headers().value("accept-encoding"), "gzip");
  response->set_header("Content-Type", asset->content_type);
  // The names of these files contain a hash of their content.
  response->set_header("Cache-Control",
                       asset->path.starts_with("/assets/") ? "max-age=31536000, immutable" : "no-cache");
  response->set_header("Content-Security-Policy", kPagePolicy);
  response->set_header("Cross-Origin-Opener-Policy", "same-origin");
  response->set_header("Referrer-Policy", "same-origin");
  response->set_header("Vary", "Accept-Encoding");
  if (compresses) response->set_header("Content-Encoding", "gzip");
  (void)co_await response->send(std::string(compresses ? asset->gzip_body : asset->body));
}

}  // namespace

Console::Console(Context context)
    : context_(std::move(context)),
      sessions_(context_.objects.clock, context_.rng),
      browser_(context_.objects),
      sign_on_(context_.federation, context_.objects.clock, context_.objects.wall_clock, context_.rng) {}

const Asset* Console::find_asset(const http::Request& request) const {
  if (request.method() != http::Method::get && request.method() != http::Method::head) return nullptr;
  const auto found = std::ranges::find(context_.assets, request.path(), &Asset::path);
  return found == context_.assets.end() ? nullptr : &*found;
}

bool Console::serves(const http::Request& request) const {
  if (request.path().starts_with("/console/") || find_asset(request) != nullptr) return true;
  if (!request.path().starts_with("/v1/")) return false;
  // A proxy in front of the console may add credentials of its own.
  const http::Headers& headers = request.headers();
  return headers.has(kCsrfHeader) ||
         (!headers.has("authorization") && !cookie_values(headers, session_cookie_name(request.host())).empty());
}

Console::SessionPtr Console::find_session(const http::Request& request) const {
  for (const std::string_view id : cookie_values(request.headers(), session_cookie_name(request.host()))) {
    if (SessionPtr session = sessions_.find(id, request.headers().value(kCsrfHeader))) return session;
  }
  return nullptr;
}

Task<void> Console::handle(http::Request& request, http::ResponseWriter& response) {
  response.set_header("X-Content-Type-Options", "nosniff");
  if (const Asset* asset = find_asset(request)) co_return co_await send_asset(asset, &request, &response);
  response.set_header("Content-Security-Policy", "default-src 'none'; sandbox");
  Result<std::optional<Response>> served = co_await serve(&request, &response);
  if (!served) served = std::optional(error_response(served.error()));
  if (*served) co_await send_response(&response, **std::move(served));
}

Task<Result<std::optional<Response>>> Console::serve(http::Request* request, http::ResponseWriter* response) {
  if (is_cross_origin(request->headers(), request->host())) {
    co_return Error(
        Errc::permission_denied,
        "requests from other origins are refused; a proxy in front of the console must keep the Host header "
        "(nginx: proxy_set_header Host $http_host)");
  }
  const SessionPtr session = find_session(*request);
  if (request->path() == "/console/s3") {
    if (session == nullptr) co_return not_logged_in();
    CO_TRY(co_await authorize_objects(session));
    const Login login = session->login;
    response->set_header("Cache-Control", "no-store");
    CO_TRY(co_await browser_.forward(&login, request, response));
    if (request->method() != http::Method::get && request->method() != http::Method::head) {
      log::audit(fmt::format("admin: {} at {}: console {} {} ({})", login.describe(), request->peer(),
                             request->head().method_text, as_typed(request->query()).substr(0, kMaxLoggedBytes),
                             response->status()));
    }
    co_return std::optional<Response>();
  }
  CO_TRY(Request call, co_await read_request(request));
  Result<Response> served = not_logged_in();
  if (call.method == "POST" &&
      (call.path == "/console/session" || call.path == "/console/token" || call.path == kSignOnCodePath)) {
    served = co_await log_in(&call, request, response);
  } else if (call.method == "POST" && call.path == "/console/links") {
    served = co_await offer_link(&call);
  } else if (call.method == "GET" && call.path == "/console/oidc") {
    served = co_await sign_on_.list();
  } else if (call.method == "POST" && call.path == "/console/oidc") {
    served = co_await sign_on_.start(&call);
  } else if (session != nullptr) {
    served = co_await serve_session(session, std::move(call), request, response);
  }
  if (!served) co_return served.error();
  co_return std::optional(*std::move(served));
}

Task<Result<Response>> Console::serve_session(SessionPtr session, Request call, http::Request* request,
                                              http::ResponseWriter* response) {
  if (call.path == "/console/session" && call.method == "GET") {
    // A user's role follows its groups.
    if (!session->login.person().empty()) {
      CO_TRY(const Login current, co_await verify_token(session->login.token));
      session->login.role = current.role;
    }
    co_return describe(*session);
  }
  if (call.path == "/console/session" && call.method == "DELETE") {
    sessions_.close(session);
    response->set_header("Set-Cookie", session_cookie(*request, ""));
    co_return json_response(nlohmann::json::object());
  }
  if (call.path == "/console/presign" && call.method == "POST") {
    CO_TRY(co_await authorize_objects(session));
    const int64_t expiry_unix_ns = co_await browser_.key_expiry_unix_ns(&session->login);
    CO_TRY(const nlohmann::json link, browser_.presign(session->login, expiry_unix_ns, call));
    log::audit(fmt::format("admin: {} at {}: console link {}", session->login.describe(), call.peer,
                           nlohmann::json::parse(call.body).dump()));
    co_return json_response(link);
  }
  if (session->login.is_user())
    co_return Error(Errc::permission_denied, "a login with an access key can only browse objects");
  call.authorization = "Bearer " + session->login.token;
  call.user = "the console";
  Response answer = co_await context_.api.handle(std::move(call));
  if (answer.status == 401) sessions_.close(session);
  co_return answer;
}

Task<Result<Response>> Console::log_in(const Request* call, http::Request* request, http::ResponseWriter* response) {
  if (const auto wait = limiter_.charge(call->peer, context_.objects.clock.now())) {
    const int64_t wait_seconds = (wait->ms() + 999) / 1000;
    response->set_header("Retry-After", std::to_string(wait_seconds));
    Response refusal =
        error_response(Error(Errc::busy, fmt::format("too many failed logins; try again in {} s", wait_seconds)));
    refusal.status = 429;
    co_return refusal;
  }
  Result<Login> login = co_await verify_credentials(call);
  // A provider's outage must not use up the attempts of local users.
  if (login || login.code() == Errc::unavailable) limiter_.refund(call->peer);
  if (!login) {
    LOG(warn, "admin: a login to the console from {} has failed: {}", call->peer, errc_name(login.code()));
    co_return login.error();
  }
  log::audit(fmt::format("admin: {} at {}: logged in to the console", login->describe(), call->peer));
  if (call->path == "/console/token")
    co_return json_response({{"user", login->person()}, {"role", role_name(login->role)}, {"token", login->token}});
  if (const SessionPtr earlier = find_session(*request)) sessions_.close(earlier);
  const SessionPtr session = sessions_.open(*std::move(login));
  response->set_header("Set-Cookie", session_cookie(*request, session->id));
  co_return describe(*session);
}

Task<Result<Response>> Console::offer_link(const Request* call) {
  CO_TRY(parse_body(*call, {}));
  CO_TRY(Login login, co_await verify_token(std::string(bearer_token(call->authorization).value_or(""))));
  co_return json_response(
      {{"code", sessions_.offer(std::move(login))}, {"valid_seconds", Sessions::kLinkTime.ms() / 1000}}, 201);
}

Task<Result<Login>> Console::verify_credentials(const Request* call) {
  if (call->path == kSignOnCodePath) {
    CO_TRY(std::string issued, co_await sign_on_.finish(call));
    co_return co_await verify_token(std::move(issued));
  }
  CO_TRY(const nlohmann::json body,
         parse_body(*call, {"token", "code", "access_key", "secret_key", "user", "password"}));
  if (body.contains("user") || call->path == "/console/token") {
    CO_TRY(parse_body(*call, {"user", "password"}));
    CO_TRY(std::string user, text_member(body, "user", kMaxCredentialBytes));
    CO_TRY(std::string password, text_member(body, "password", kMaxCredentialBytes));
    CO_TRY(std::string issued, co_await context_.api.log_in(std::move(user), std::move(password)));
    co_return co_await verify_token(std::move(issued));
  }
  CO_TRY(std::string token, text_member(body, "token", kMaxCredentialBytes));
  CO_TRY(const std::string code, text_member(body, "code", kMaxCredentialBytes));
  CO_TRY(std::string access_key, text_member(body, "access_key", kMaxCredentialBytes));
  CO_TRY(std::string secret_key, text_member(body, "secret_key", kMaxCredentialBytes));
  if (body.contains("password") || body.size() != (body.contains("access_key") ? 2U : 1U))
    co_return Error(Errc::invalid_argument,
                    "a login needs a token, a user and its password, or an access key and its secret");
  if (!access_key.empty()) co_return co_await browser_.log_in(std::move(access_key), std::move(secret_key));
  if (!code.empty()) {
    const std::optional<Login> offered = sessions_.redeem(code);
    if (!offered)
      co_return Error(Errc::unauthenticated, "the link has been used or has expired; 'cairn console' prints a new one");
    token = offered->token;
  }
  co_return co_await verify_token(std::move(token));
}

Task<Result<Login>> Console::verify_token(std::string token) {
  CO_TRY(const Principal principal, co_await context_.api.authenticate(token));
  co_return Login{.token = std::move(token), .name = principal.name, .role = principal.role};
}

Task<Result<void>> Console::authorize_objects(SessionPtr session) {
  Login& login = session->login;
  const Result<Login> verified =
      co_await (login.is_user() ? browser_.log_in(login.access_key, login.secret_key) : verify_token(login.token));
  if (verified.code() == Errc::unauthenticated) sessions_.close(session);
  if (!verified) co_return verified.error();
  if (verified->epoch != login.epoch) {
    sessions_.close(session);
    co_return Error(Errc::unauthenticated, "the session ended when its user was disabled or removed; log in again");
  }
  if (login.is_user()) co_return Result<void>();
  login.role = verified->role;
  if (login.role != Role::administrator && login.person().empty())
    co_return Error(Errc::permission_denied, "of all roles only administrators may use objects");
  co_return co_await browser_.choose_key(&login);
}

Response Console::describe(const ConsoleSession& session) const {
  const Login& login = session.login;
  return json_response({{"csrf_token", session.csrf_token},
                        {"name", login.person().empty() ? login.name : login.person()},
                        {"login", !login.person().empty()},
                        {"role", login.is_user() ? "user" : role_name(login.role)},
                        {"version", build_version()},
                        {"admin_address", context_.admin_address()},
                        {"s3",
                         {{"address", context_.s3_address()},
                          {"public_host", context_.s3_public_host},
                          {"region", context_.objects.region}}}});
}

}  // namespace cairn::admin
