#include "admin/serving/dispatcher.h"

#include <fmt/format.h>

#include <utility>

#include "admin/requests/input.h"
#include "admin/serving/audit.h"
#include "admin/serving/idempotent_requests.h"
#include "base/audit_log.h"
#include "gateway/s3/uri.h"
#include "object/outside_users.h"

namespace cairn::admin {
namespace {

Result<void> check_input(const Request& request, const Route& route) {
  const Input input = route.input;
  if (!request.idempotency_key.empty() && !route.recall) {
    return Error(Errc::invalid_argument,
                 "only the creation of a user, an access key or a token takes an Idempotency-Key; to repeat another "
                 "create, send \"idempotent\": true in its body");
  }
  if (input != Input::query && !request.query.empty()) {
    return Error(Errc::invalid_argument, "this path accepts no query parameters");
  }
  if (input != Input::body && !parse_body(request, {}))
    return Error(Errc::invalid_argument, "this path accepts no body");
  return {};
}

Response no_route(const Request& request, const std::string& allow) {
  if (allow.empty()) return error_response(Error(Errc::not_found, "no such path; see docs/reference/admin-api.md"));
  Response response = error_response(Error(
      Errc::invalid_argument, fmt::format("method {} is not allowed on this path; use {}", request.method, allow)));
  response.status = 405;
  response.allow = allow;
  return response;
}

Task<Response> handle_until_abandoned(const Route* route, Call call) {
  CancelSource either;
  const auto stop = [](void* source) { static_cast<CancelSource*>(source)->cancel(Errc::closed); };
  // The storage client would take Errc::closed for a failure of the leaders that it is calling.
  const auto cancel = [](void* source) { static_cast<CancelSource*>(source)->cancel(); };
  const CancelCallback on_stop(call.cancel, stop, &either);
  const CancelCallback on_disconnect(call.request.abandoned, cancel, &either);
  if (call.cancel.cancelled() || call.request.abandoned.cancelled()) co_return error_response(Error(Errc::closed));
  call.cancel = either;
  co_return co_await route->handler(call);
}

Task<Response> run_route_handler(const Route* route, const Call& call) {
  return call.request.abandoned == CancelToken() ? route->handler(call) : handle_until_abandoned(route, call);
}

// A manager that has resigned keeps its catalog until the change in flight has ended, so that one's response is valid.
bool has_dropped_catalog(const block::VolumeManager& volumes) {
  return !volumes.known() && volumes.catalog().volumes.empty() && volumes.catalog().targets.empty();
}

Error manager_moved_during(const Request& request) {
  return {Errc::unavailable, fmt::format("the volume manager moved during the request: {}",
                                         request.method == "GET" ? "try again" : "check whether the change was made")};
}

// Users and groups are also found by the names that their provider gives them.
std::string stored_name(const Route& route, const std::string& name) {
  const std::string_view path = route.path;
  const size_t at = name.rfind('@');
  if ((!path.starts_with("/v1/users/") && !path.starts_with("/v1/groups/")) || at == std::string::npos ||
      object::check_directory_name("", name) || !object::check_directory_name("", name.substr(at + 1))) {
    return name;
  }
  const std::string provider = name.substr(at + 1);
  const std::string wanted = name.substr(0, at);
  // Only a digest makes the result unique: "a b" would find the group that the provider calls "a_b".
  return object::is_plain_outside_name(provider, wanted) ? name : object::encode_outside_name(provider, wanted);
}

}  // namespace

Task<Response> Dispatcher::dispatch(Request request) {
  // HEAD is GET without the body, which the HTTP layer leaves out.
  if (request.method == "HEAD") request.method = "GET";
  if (request.forwarded && request.path.starts_with("/peer/")) co_return co_await stages_.peers.respond(&request);
  std::string path_as_sent = request.path;
  // First, so that a route has the same roles on all nodes.
  std::optional<std::string> node = stages_.forwarder.take_node(request);
  const RouteMatch found = stages_.routes.find(request);
  if (const auto authenticated = co_await stages_.access.authenticate(&request, found.route); !authenticated)
    co_return error_response(authenticated.error());
  if (found.route == nullptr) co_return no_route(request, found.allow);
  Response response = co_await serve(found.route, &request, found.argument, std::move(node));
  request.path = std::move(path_as_sent);
  if (request.method != "GET" && !request.forwarded)
    log::audit(fmt::format("admin: {}", describe_change(request, response)));
  co_return response;
}

Task<Response> Dispatcher::serve(const Route* route, const Request* request, std::string_view argument,
                                 std::optional<std::string> node) {
  if (const auto allowed = stages_.access.authorize_role(*request, *route); !allowed)
    co_return error_response(allowed.error());
  if (request->method != "GET") {
    if (const auto understood = check_input(*request, *route); !understood)
      co_return error_response(understood.error());
  }
  if (auto response = co_await stages_.forwarder.forward(route, request, std::move(node)))
    co_return *std::move(response);
  if (route->trait == Trait::volumes) {
    if (const auto& known = api_.node.volumes().known(); !known) co_return error_response(known.error());
  }
  // "vol@snap" may come as "vol%40snap".
  const auto decoded = s3::uri_decode(argument, false);
  if (!decoded)
    co_return error_response(Error(Errc::invalid_argument, "the path contains a malformed percent-encoding"));
  if (const auto within = stages_.access.authorize_scope(*request, *decoded); !within)
    co_return error_response(within.error());
  if (route->recall && !request->idempotency_key.empty()) co_return co_await serve_idempotently(api_, route, request);
  const std::string name = stored_name(*route, *decoded);
  const Call call{api_, *request, name, api_.rng, api_.cancel};
  Response response = co_await run_route_handler(route, call);
  // A handler that has waited may have read the empty catalog, and clients take "not found" for a completed removal.
  if (route->trait == Trait::volumes && response.status < 500 && has_dropped_catalog(api_.node.volumes()))
    co_return error_response(manager_moved_during(*request));
  co_return response;
}

}  // namespace cairn::admin
