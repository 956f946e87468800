#include "admin/api.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "admin/api_routes.h"
#include "admin/audit.h"
#include "admin/auth/authenticator.h"
#include "admin/auth/scope.h"
#include "base/log.h"
#include "base/typed_text.h"
#include "base/units.h"
#include "gateway/s3/uri.h"

namespace cairn::admin {

namespace {

constexpr Duration kCallTime = seconds(30);

// What "{}" in `pattern` stands for in `path`, "" when there is none, or nothing when they differ.
std::optional<std::string_view> match(std::string_view pattern, std::string_view path) {
  const size_t gap = pattern.find("{}");
  if (gap == std::string_view::npos) return pattern == path ? std::optional<std::string_view>("") : std::nullopt;
  const auto stem = pattern.substr(0, gap);
  const auto rest = pattern.substr(gap + 2);
  if (path.size() < stem.size() + rest.size() || !path.starts_with(stem) || !path.ends_with(rest)) return std::nullopt;
  const auto argument = path.substr(stem.size(), path.size() - stem.size() - rest.size());
  if (argument.empty() || argument.find('/') != std::string_view::npos) return std::nullopt;
  return argument;
}

Result<void> check_input(const Request& request, const Api::Route& route) {
  const Input input = route.input;
  if (!request.idempotency_key.empty() && route.recall == nullptr) {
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

struct RouteMatch {
  const Api::Route* route = nullptr;
  std::string_view argument{};
  std::string allow{};  // without a route: the methods that the path has
};

RouteMatch find_route(const Request& request) {
  RouteMatch found;
  for (const Api::Route& route : Api::routes()) {
    const auto argument = match(route.path, request.path);
    if (!argument) continue;
    if (route.method == request.method) return {.route = &route, .argument = *argument};
    found.allow += (found.allow.empty() ? "" : ", ") + std::string(route.method);
    if (route.method == "GET") found.allow += ", HEAD";
  }
  return found;
}

bool needs_token(const Request& request, const Api::Route* route) {
  // Who has no token learns nothing about which paths exist.
  if (route == nullptr) return request.path.starts_with("/v1/");
  if (route->trait == Trait::metrics) return !request.from_loopback;
  return route->trait != Trait::open;
}

Authenticator::InOutage in_outage(const Api::Route* route) {
  const bool monitors = route != nullptr && (route->trait == Trait::monitor || route->trait == Trait::metrics);
  return monitors ? Authenticator::InOutage::use_remembered : Authenticator::InOutage::refuse;
}

Response no_route(const Request& request, const std::string& allow) {
  if (allow.empty()) return error_response(Error(Errc::not_found, "no such path; see docs/reference/admin-api.md"));
  Response response = error_response(Error(
      Errc::invalid_argument, fmt::format("method {} is not allowed on this path; use {}", request.method, allow)));
  response.status = 405;
  response.allow = allow;
  return response;
}

Response wrong_role(const Principal& principal, const Api::Route& route) {
  return error_response(Error(Errc::permission_denied,
                              fmt::format("token '{}' has the role {}; this request needs one of these roles: {}",
                                          principal.name, role_name(principal.role), route.roles.names())));
}

Result<uint64_t> typed_member(const nlohmann::json& body, const char* name, uint64_t missing,
                              Result<uint64_t> (*parse)(std::string_view)) {
  const auto found = body.find(name);
  if (found == body.end() || !found->is_string()) return number_member(body, name, missing);
  auto value = parse(found->get_ref<const std::string&>());
  if (!value) return std::move(value).error().with_context(fmt::format("'{}'", name));
  return value;
}

}  // namespace

Api::Api(Context context, std::string admin_token)
    : context_(std::move(context)),
      authenticator_(std::make_unique<Authenticator>(std::move(admin_token), context_.client, context_.clock,
                                                     context_.wall_clock)) {}

Api::~Api() = default;

object::CallContext Api::call_context() const { return {.deadline = context_.clock.now() + kCallTime, .cancel = {}}; }

client::CallContext Api::volume_context() const { return {.deadline = context_.clock.now() + kCallTime, .cancel = {}}; }

Task<Response> Api::serve(const Route* route, const Request* request, std::string_view argument,
                          std::optional<std::string> node) {
  if (request->method != "GET") {
    if (const auto understood = check_input(*request, *route); !understood)
      co_return error_response(understood.error());
  }
  if (auto response = co_await serve_on_its_node(request, std::move(node))) co_return *std::move(response);
  if (route->trait == Trait::volumes) {
    const bool forwards = context_.forwarder != nullptr && context_.forwarder->forwards();
    if (forwards && !request->forwarded) co_return co_await forward(route, request);
    if (const auto& known = context_.node.volumes().known(); !known) co_return error_response(known.error());
  }
  // "vol@snap" may come as "vol%40snap".
  const auto decoded = s3::uri_decode(argument, false);
  if (!decoded)
    co_return error_response(Error(Errc::invalid_argument, "the path contains a malformed percent-encoding"));
  if (request->principal && !request->principal->scope.empty()) {
    if (const auto within = check_scope(*request, *decoded, context_.node.volumes().catalog()); !within)
      co_return error_response(within.error());
  }
  if (route->recall != nullptr && !request->idempotency_key.empty()) co_return co_await serve_keyed(route, request);
  const Call call{*request, *decoded, context_.rng};
  co_return co_await (this->*route->handler)(call);
}

Task<Result<Principal>> Api::authenticate(std::string token) {
  const Request request{.method = "GET", .path = "", .query = "", .authorization = "Bearer " + token};
  co_return co_await authenticator_->authenticate(&request, Authenticator::InOutage::refuse);
}

Task<Response> Api::handle(Request request) {
  // HEAD is GET without the body, which the HTTP layer leaves out.
  if (request.method == "HEAD") request.method = "GET";
  if (request.forwarded && request.path.starts_with("/peer/")) co_return co_await serve_peer(&request);
  std::string path_as_sent = request.path;
  // First, so that a route has the same roles on all nodes.
  std::optional<std::string> node;
  if (context_.nodes != nullptr && !request.forwarded) node = take_node_from_path(request.path);
  const RouteMatch found = find_route(request);
  const bool is_guarded = needs_token(request, found.route);
  if (is_guarded && !request.principal) {
    auto principal = co_await authenticator_->authenticate(&request, in_outage(found.route));
    if (!principal) co_return error_response(principal.error());
    request.principal = *std::move(principal);
  }
  if (found.route == nullptr) co_return no_route(request, found.allow);
  Response response;
  if (is_guarded && !found.route->roles.has(request.principal->role)) {
    response = wrong_role(*request.principal, *found.route);
  } else {
    response = co_await serve(found.route, &request, found.argument, std::move(node));
  }
  request.path = std::move(path_as_sent);
  if (request.method != "GET" && !request.forwarded) LOG(info, "admin: {}", describe_change(request, response));
  co_return response;
}

Result<nlohmann::json> parse_body(const Request& request, std::initializer_list<std::string_view> known) {
  if (request.body.empty()) return nlohmann::json::object();
  if (request.body.size() > Api::kMaxBodyBytes) {
    return Error(Errc::too_large, fmt::format("the body is larger than {} bytes", Api::kMaxBodyBytes));
  }
  nlohmann::json body = nlohmann::json::parse(request.body, nullptr, false);
  // The parser takes a NUL for the end.
  if (!body.is_object() || request.body.contains('\0'))
    return Error(Errc::invalid_argument, "the body is not a JSON object");
  for (const auto& [name, value] : body.items()) {
    if (std::find(known.begin(), known.end(), name) == known.end()) {
      return Error(Errc::invalid_argument,
                   fmt::format("unknown member '{}'; valid members: {}", name, fmt::join(known, ", ")));
    }
  }
  return body;
}

bool has_member(const nlohmann::json& body, const char* name) { return body.contains(name) && !body[name].is_null(); }

Result<std::string> text_member(const nlohmann::json& body, const char* name, size_t limit) {
  const auto found = body.find(name);
  if (found == body.end() || found->is_null()) return std::string();
  if (!found->is_string()) return Error(Errc::invalid_argument, fmt::format("'{}' must be a string", name));
  auto text = found->get<std::string>();
  if (text.size() > limit) {
    return Error(Errc::invalid_argument, fmt::format("'{}' is longer than {} bytes", name, limit));
  }
  return text;
}

Result<uint64_t> number_member(const nlohmann::json& body, const char* name, uint64_t missing) {
  const auto found = body.find(name);
  if (found == body.end() || found->is_null()) return missing;
  if (found->is_number_float()) {
    // From 2^53 on, the parser may have rounded it to another integer.
    const double number = found->get<double>();
    if (number >= 0 && number < 0x1p53 && number == std::floor(number)) return static_cast<uint64_t>(number);
    if (number >= 0x1p53) {
      return Error(
          Errc::invalid_argument,
          fmt::format("'{}' is too large; from 2^53 on, write an integer without a fraction or an exponent", name));
    }
  }
  if (!found->is_number_unsigned()) {
    return Error(Errc::invalid_argument, fmt::format("'{}' must be a non-negative integer", name));
  }
  return found->get<uint64_t>();
}

Result<uint64_t> size_member(const nlohmann::json& body, const char* name, uint64_t missing) {
  return typed_member(body, name, missing, &parse_size);
}

Result<uint64_t> rate_member(const nlohmann::json& body, const char* name, uint64_t missing) {
  return typed_member(body, name, missing, &parse_rate);
}

Result<bool> flag_member(const nlohmann::json& body, const char* name) {
  const auto found = body.find(name);
  if (found == body.end() || found->is_null()) return false;
  if (!found->is_boolean()) return Error(Errc::invalid_argument, fmt::format("'{}' must be true or false", name));
  return found->get<bool>();
}

Result<std::optional<bool>> optional_flag_member(const nlohmann::json& body, const char* name) {
  TRY(const bool flag, flag_member(body, name));
  return has_member(body, name) ? std::optional(flag) : std::nullopt;
}

Result<bool> flag_parameter(const Request& request, std::string_view name) {
  if (request.query.empty()) return false;
  // Python writes True and False.
  const std::string given = request.query.starts_with(name) ? lower_case(request.query.substr(name.size())) : "?";
  if (given == "=true" || given == "=1" || given.empty()) return true;
  if (given == "=false" || given == "=0") return false;
  return Error(Errc::invalid_argument, fmt::format("unknown query parameter; this path accepts only {}=true", name));
}

Error exists_with(std::string_view kind, std::string_view name, std::string_view difference) {
  return {Errc::already_exists, fmt::format("{} '{}' already exists, with {}", kind, name, difference)};
}

Result<std::string> text_parameter(const Request& request, std::string_view name) {
  const auto parameters = s3::parse_query(request.query);
  if (parameters && parameters->empty()) return std::string();
  if (parameters && parameters->size() == 1 && parameters->front().first == name) return parameters->front().second;
  return Error(Errc::invalid_argument, fmt::format("unknown query parameter; this path accepts only {}=...", name));
}

}  // namespace cairn::admin
