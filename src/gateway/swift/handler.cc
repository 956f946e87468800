#include "gateway/swift/handler.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "gateway/s3/writer_pump.h"
#include "gateway/swift/accounts.h"
#include "gateway/swift/auth/signed_links.h"
#include "gateway/swift/auth/tokens.h"
#include "gateway/swift/bulk/operations.h"
#include "gateway/swift/containers.h"
#include "gateway/swift/cors.h"
#include "gateway/swift/info.h"
#include "gateway/swift/objects/copy.h"
#include "gateway/swift/objects/reads.h"
#include "gateway/swift/objects/writes.h"
#include "gateway/swift/static_web.h"

namespace cairn::swift {
namespace {

enum class Level : uint8_t { account, container, object };

struct Route {
  Level level;
  std::string_view method;
  Answer (*serve)(Call&);
};
constexpr Route kRoutes[] = {
    {Level::account, "GET", &get_account},
    {Level::account, "HEAD", &get_account},
    {Level::account, "POST", &post_account},
    {Level::container, "GET", &get_container},
    {Level::container, "HEAD", &get_container},
    {Level::container, "PUT", &put_container},
    {Level::container, "POST", &post_container},
    {Level::container, "DELETE", &delete_container},
    {Level::object, "GET", [](Call& call) { return get_object(call, call.object); }},
    {Level::object, "HEAD", [](Call& call) { return get_object(call, call.object); }},
    {Level::object, "PUT",
     [](Call& call) { return call.headers().has("x-copy-from") ? copy_object(call) : put_object(call); }},
    {Level::object, "COPY", &copy_object},
    {Level::object, "POST", &post_object},
    {Level::object, "DELETE", &delete_object},
};

// Swift ignores the parameters that it doesn't know. Ignoring one of S3's would overwrite or delete the whole object.
constexpr std::string_view kS3Parameters[] = {"acl",     "legal-hold", "partNumber", "retention",
                                              "tagging", "uploadId",   "uploads",    "versionId"};

bool is_below(std::string_view path, std::string_view root) {
  return path.starts_with(root) && (path.size() == root.size() || path[root.size()] == '/');
}
bool is_storage_path(std::string_view path) { return is_below(path, "/v1") || is_below(path, "/v1.0"); }
bool is_auth_path(std::string_view path) {
  return path == "/auth" || path == "/auth/" || is_below(path, "/auth/v1.0") || is_below(path, "/auth/v1");
}

Answer load_target(Call& call) {
  auto owner = co_await call.requester.load_account(call.account);
  if (!owner && owner.code() != Errc::not_found) co_return call.failure(owner.error());
  call.owner = std::move(owner).value_or(nullptr);
  if (call.container.empty()) co_return Outcome<void>();
  auto bucket = co_await call.requester.find_container(call.account, call.container);
  if (!bucket && bucket.code() != Errc::not_found) co_return call.failure(bucket.error());
  call.bucket = std::move(bucket).value_or(nullptr);
  co_return Outcome<void>();
}

Answer route_call(Call& call) {
  const std::string_view method = call.method();
  if (is_web_request(call)) co_return co_await serve_web(call);
  for (const auto& [name, value] : call.query) {
    if (method != "GET" && method != "HEAD" && std::ranges::count(kS3Parameters, name) > 0)
      co_return Failure{400, fmt::format("The parameter '{}' belongs to S3. Send the request to the S3 API.", name)};
  }
  if (is_signed_form(call)) co_return co_await post_form(call);
  if (call.has_parameter("bulk-delete") && (method == "POST" || method == "DELETE"))
    co_return co_await bulk_delete(call);
  if (call.has_parameter("extract-archive") && method == "PUT") co_return co_await extract_archive(call);
  const Level level = call.container.empty() ? Level::account : call.object.empty() ? Level::container : Level::object;
  for (const Route& route : kRoutes) {
    if (route.level == level && route.method == method) co_return co_await route.serve(call);
  }
  call.response.set_header("Allow", allowed_methods(call));
  co_return Failure{405};
}

Task<void> answer_failure(Call& call, const Failure& failure) {
  LOG(debug, "swift: {} {} {}: {}: {}", call.request_id, call.method(), call.path, failure.status, failure.message);
  if (call.response.started()) {
    call.response.abort();
    co_return;
  }
  if (failure.status == 401) {
    const std::string realm =
        call.account.empty() ? "unknown" : s3::uri_encode(std::string(kAccountPrefix) + call.account, false);
    call.response.set_header("Www-Authenticate", fmt::format("Swift realm=\"{}\"", realm));
  }
  if (failure.status == 503) call.response.set_header("Retry-After", "1");
  // Messages repeat names that users chose.
  call.response.set_header("X-Content-Type-Options", "nosniff");
  (void)co_await send(call, failure.status,
                      failure.message.empty() ? std::string(http::reason_phrase(failure.status)) : failure.message,
                      failure.type);
}

}  // namespace

Handler::Handler(const Context& context, Settings settings)
    : settings_(std::move(settings)),
      environment_{context.loop, context.wall_clock, context.store, settings_},
      s3_(context.s3),
      access_log_(context.access_log),
      keystone_(context.caller),
      requests_(context.registry.counter("swift_requests_total", "Swift requests")),
      errors_(context.registry.counter("swift_errors_total", "Swift requests that failed")) {}

Task<void> Handler::handle(http::Request& request, http::ResponseWriter& response) {
  const std::string_view path = request.path();
  const bool looks_like_swift = is_storage_path(path) || path == "/info" || is_auth_path(path) ||
                                is_own_token(request.headers().value("x-auth-token"));
  const bool is_swift =
      path_of_host(request.host(), settings_.domains) || (looks_like_swift && !s3_.is_addressed(request));
  return is_swift ? handle_swift(request, response) : s3_.handle(request, response);
}

Answer Handler::authenticate(Call& call) {
  const std::string_view token = call.headers().get("x-auth-token").value_or(call.headers().value("x-storage-token"));
  if (is_signed_link(call)) co_return co_await sign_in_with_link(call);
  if (token.empty()) co_return Outcome<void>();
  if (is_own_token(token)) co_return co_await sign_in_with_token(call, token);
  CO_TRY(co_await keystone_.sign_in(call, token));
  // The project's user may have been made just now.
  co_return call.owner ? Outcome<void>() : co_await load_target(call);
}

Answer Handler::serve(Call& call) {
  if (!path_of_host(call.request.host(), settings_.domains)) {
    if (is_auth_path(call.request.path())) co_return co_await issue_token(call);
    if (call.request.path() == "/info") {
      call.response.set_header("Access-Control-Allow-Origin", "*");
      if (call.method() != "GET" && call.method() != "HEAD") call.response.set_header("Allow", "GET, HEAD, OPTIONS");
      if (call.method() == "OPTIONS") co_return co_await send(call, 200);
      co_return call.method() == "GET" || call.method() == "HEAD"
          ? co_await send(call, 200, render_info(settings_, call.store().pools()), "application/json; charset=UTF-8")
          : Failure{405};
    }
    if (!is_storage_path(call.request.path())) co_return Failure{404, "Swift's paths begin with /v1/AUTH_NAME."};
  }
  CO_TRY(address_of(call));
  CO_TRY(co_await load_target(call));
  if (call.method() == "OPTIONS") co_return co_await options(call);
  add_cors_headers(call);
  CO_TRY(co_await authenticate(call));
  co_return co_await route_call(call);
}

Task<void> Handler::handle_swift(http::Request& request, http::ResponseWriter& response) {
  const Time began = environment_.loop.now();
  Call call{.environment = environment_,
            .request = request,
            .response = response,
            .request_id = fmt::format("tx{:016x}", environment_.loop.rng().next())};
  call.requester.set_context({began + s3::kStreamTime, request.cancel()}, objects::address_of_peer(request.peer()),
                             call.request_id);
  response.set_header("X-Trans-Id", call.request_id);
  response.set_header("X-Openstack-Request-Id", call.request_id);
  requests_.add();
  const Outcome<void> done = co_await serve(call);
  if (!done) {
    errors_.add();
    co_await answer_failure(call, done.error());
  }
  if (call.bucket) s3_.traffic().add(call.bucket->info.name, request, response, environment_.loop.now() - began);
  if (access_log_ == nullptr) co_return;
  const objects::AccessEntry entry{.unix_ns = call.now_unix_ns(),
                                   .duration = environment_.loop.now() - began,
                                   .protocol = "swift",
                                   .request_id = call.request_id,
                                   .user = call.requester.principal().user,
                                   .access_key = call.access_key,
                                   .operation = call.path.empty()        ? ""
                                                : call.container.empty() ? "Account"
                                                : call.object.empty()    ? "Container"
                                                                         : "Object",
                                   .bucket = call.bucket ? call.bucket->info.name : call.container,
                                   .key = call.object,
                                   .error = done ? "" : http::reason_phrase(done.error().status)};
  access_log_->append(objects::format_access(entry, request, response));
}

}  // namespace cairn::swift
