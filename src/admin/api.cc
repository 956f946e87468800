#include "admin/api.h"

#include <fmt/format.h>

#include <algorithm>

#include "admin/api_routes.h"
#include "admin/audit.h"
#include "admin/check_routes.h"
#include "admin/file_routes.h"
#include "admin/object_routes.h"
#include "admin/pool_routes.h"
#include "admin/recovery_routes.h"
#include "admin/secrets.h"
#include "admin/share_routes.h"
#include "base/log.h"
#include "base/units.h"
#include "gateway/s3/uri.h"

namespace cairn::admin {

const Api::Route Api::kRoutes[] = {
    {"GET", "/healthz", Access::open, &Api::healthz},
    {"GET", "/readyz", Access::open, &Api::readyz},
    {"GET", "/metrics", Access::loopback, &Api::metrics},
    {"GET", "/v1/status", Access::token, &Api::status},
    {"GET", "/v1/config", Access::token, &Api::config},
    {"POST", "/v1/checkpoint", Access::token, &Api::checkpoint},
    {"POST", "/v1/clock/accept", Access::token, &Api::with_json<accept_clock>},
    {"POST", "/v1/check/orphans", Access::token, &Api::with_json<check_orphans>},
    {"POST", "/v1/check/orphans/delete", Access::token, &Api::with_json<delete_orphans>},
    {"POST", "/v1/check/lost", Access::token, &Api::with_json<check_lost>},
    {"GET", "/v1/check/scrub", Access::token, &Api::show_scrub},
    {"POST", "/v1/check/scrub", Access::token, &Api::start_scrub},
    {"GET", "/v1/devices", Access::token, &Api::list_devices},
    {"POST", "/v1/devices", Access::token, &Api::add_device, Input::body},
    {"DELETE", "/v1/devices/{}", Access::token, &Api::remove_device, Input::query},
    {"POST", "/v1/devices/{}/drain", Access::token, &Api::drain_device, Input::body},
    {"POST", "/v1/devices/{}/check", Access::token, &Api::check_device},
    {"POST", "/v1/devices/{}/update", Access::token, &Api::with_json<update_device>, Input::body},
    {"GET", "/v1/health", Access::token, &Api::health},
    {"POST", "/v1/cluster/init", Access::token, &Api::init_cluster, Input::body},
    {"POST", "/v1/cluster/token", Access::token, &Api::issue_token, Input::body},
    {"POST", "/v1/cluster/restore", Access::token, &Api::restore_cluster},
    {"POST", "/v1/cluster/recover", Access::token, &Api::with_json<recover_cluster>, Input::body},
    {"POST", "/v1/cluster/readdress", Access::token, &Api::with_json<readdress_cluster>, Input::body},
    {"POST", "/v1/cluster/upgrade", Access::token, &Api::upgrade_cluster, Input::body},
    {"POST", "/v1/cluster/rebuild-rate", Access::token, &Api::limit_rebuild, Input::body},
    {"GET", "/v1/nodes", Access::token, &Api::list_nodes},
    {"POST", "/v1/nodes/{}/drain", Access::token, &Api::drain_node, Input::body},
    {"DELETE", "/v1/nodes/{}", Access::token, &Api::remove_node, Input::query},
    {"POST", "/v1/nodes/{}/update", Access::token, &Api::with_json<update_node>, Input::body},
    {"GET", "/v1/pools", Access::token, &Api::with_json<list_pools>},
    {"POST", "/v1/pools", Access::token, &Api::with_json<create_pool, 201>, Input::body},
    {"GET", "/v1/pools/{}", Access::token, &Api::with_json<show_pool>},
    {"DELETE", "/v1/pools/{}", Access::volumes, &Api::with_json<remove_pool>},
    {"POST", "/v1/pools/{}/update", Access::token, &Api::with_json<update_pool>, Input::body},
    {"GET", "/v1/buckets", Access::token, &Api::list_buckets},
    {"POST", "/v1/buckets", Access::token, &Api::create_bucket, Input::body},
    {"GET", "/v1/buckets/{}", Access::token, &Api::show_bucket},
    {"POST", "/v1/buckets/{}/accept-loss", Access::token, &Api::with_json<accept_bucket_loss>},
    {"DELETE", "/v1/buckets/{}", Access::token, &Api::delete_bucket, Input::query},
    {"POST", "/v1/buckets/{}/convert", Access::token, &Api::with_json<convert_bucket>, Input::body},
    {"POST", "/v1/buckets/{}/owner", Access::token, &Api::with_json<set_bucket_owner>, Input::body},
    {"POST", "/v1/buckets/{}/quota", Access::token, &Api::with_json<set_bucket_quota>, Input::body},
    {"POST", "/v1/buckets/{}/versioning", Access::token, &Api::with_json<set_bucket_versioning>, Input::body},
    {"GET", "/v1/buckets/{}/policy", Access::token, &Api::with_json<show_bucket_policy>},
    {"POST", "/v1/buckets/{}/policy", Access::token, &Api::with_json<set_bucket_policy>, Input::body},
    {"DELETE", "/v1/buckets/{}/policy", Access::token, &Api::with_json<delete_bucket_policy>},
    {"GET", "/v1/users", Access::token, &Api::with_json<list_users>},
    {"POST", "/v1/users", Access::token, &Api::with_json<create_user, 201>, Input::body},
    {"GET", "/v1/users/{}", Access::token, &Api::with_json<show_user>},
    {"DELETE", "/v1/users/{}", Access::token, &Api::with_json<delete_user>},
    {"POST", "/v1/users/{}/update", Access::token, &Api::with_json<update_user>, Input::body},
    {"POST", "/v1/users/{}/quota", Access::token, &Api::with_json<set_user_quota>, Input::body},
    {"GET", "/v1/users/{}/policy", Access::token, &Api::with_json<show_user_policy>},
    {"POST", "/v1/users/{}/policy", Access::token, &Api::with_json<set_user_policy>, Input::body},
    {"DELETE", "/v1/users/{}/policy", Access::token, &Api::with_json<delete_user_policy>},
    {"POST", "/v1/users/{}/password", Access::token, &Api::with_json<set_user_password>, Input::body},
    {"DELETE", "/v1/users/{}/password", Access::token, &Api::with_json<delete_user_password>},
    {"GET", "/v1/kms/keys", Access::token, &Api::with_json<list_encryption_keys>},
    {"POST", "/v1/kms/keys", Access::token, &Api::with_json<create_encryption_key, 201>, Input::body},
    {"DELETE", "/v1/kms/keys/{}", Access::token, &Api::with_json<delete_encryption_key>},
    {"GET", "/v1/webhooks", Access::token, &Api::with_json<list_webhooks>},
    {"POST", "/v1/webhooks", Access::token, &Api::with_json<create_webhook, 201>, Input::body},
    {"DELETE", "/v1/webhooks/{}", Access::token, &Api::with_json<delete_webhook>},
    {"POST", "/v1/migrate/minio/user", Access::token, &Api::with_json<migrate_minio_user>, Input::body},
    {"POST", "/v1/migrate/minio/key", Access::token, &Api::with_json<migrate_minio_key>, Input::body},
    {"POST", "/v1/migrate/minio/bucket", Access::token, &Api::with_json<migrate_minio_bucket>, Input::body},
    {"GET", "/v1/addresses", Access::token, &Api::with_json<list_addresses>},
    {"POST", "/v1/addresses", Access::token, &Api::with_json<add_address, 201>, Input::body},
    {"DELETE", "/v1/addresses/{}", Access::token, &Api::with_json<remove_address>},
    {"GET", "/v1/file-systems", Access::token, &Api::with_json<list_file_systems>},
    {"POST", "/v1/file-systems", Access::token, &Api::with_json<create_file_system, 201>, Input::body},
    {"GET", "/v1/file-systems/{}", Access::token, &Api::with_json<show_file_system>},
    {"DELETE", "/v1/file-systems/{}", Access::token, &Api::with_json<delete_file_system>, Input::query},
    {"POST", "/v1/file-systems/{}/quota", Access::token, &Api::with_json<set_file_system_quota>, Input::body},
    {"POST", "/v1/file-systems/{}/allow", Access::token, &Api::with_json<allow_network>, Input::body},
    {"POST", "/v1/file-systems/{}/revoke", Access::token, &Api::with_json<revoke_network>, Input::body},
    {"POST", "/v1/file-systems/{}/snapshots", Access::token, &Api::with_json<create_file_snapshot, 201>, Input::body},
    {"DELETE", "/v1/file-systems/{}/snapshots", Access::token, &Api::with_json<delete_file_snapshot>, Input::query},
    {"GET", "/v1/file-systems/{}/nlm-clients", Access::token, &Api::with_json<list_nlm_clients>},
    {"DELETE", "/v1/file-systems/{}/nlm-clients", Access::token, &Api::with_json<release_nlm_client>, Input::query},
    {"GET", "/v1/shares", Access::token, &Api::with_json<list_shares>},
    {"POST", "/v1/shares", Access::token, &Api::with_json<create_share, 201>, Input::body},
    {"GET", "/v1/shares/{}", Access::token, &Api::with_json<show_share>},
    {"DELETE", "/v1/shares/{}", Access::token, &Api::with_json<delete_share>},
    {"POST", "/v1/shares/{}/allow", Access::token, &Api::with_json<allow_share_user>, Input::body},
    {"POST", "/v1/shares/{}/revoke", Access::token, &Api::with_json<revoke_share_user>, Input::body},
    {"GET", "/v1/keys", Access::token, &Api::list_keys},
    {"POST", "/v1/keys", Access::token, &Api::create_key, Input::body},
    {"DELETE", "/v1/keys/{}", Access::token, &Api::delete_key},
    {"GET", "/v1/volumes", Access::volumes, &Api::list_volumes},
    {"POST", "/v1/volumes", Access::volumes, &Api::create_volume, Input::body},
    {"GET", "/v1/volumes/{}", Access::volumes, &Api::show_volume},
    {"DELETE", "/v1/volumes/{}", Access::volumes, &Api::delete_volume, Input::query},
    {"POST", "/v1/volumes/{}/resize", Access::volumes, &Api::resize_volume, Input::body},
    {"POST", "/v1/volumes/{}/rename", Access::volumes, &Api::rename_volume, Input::body},
    {"POST", "/v1/volumes/{}/rollback", Access::volumes, &Api::roll_back_volume, Input::body},
    {"POST", "/v1/volumes/{}/accept-loss", Access::volumes, &Api::accept_loss_of_volume},
    {"POST", "/v1/volumes/{}/limit", Access::volumes, &Api::limit_volume, Input::body},
    {"GET", "/v1/activity/volumes", Access::volumes, &Api::volume_activity},
    {"GET", "/v1/snapshots", Access::volumes, &Api::list_snapshots},
    {"POST", "/v1/snapshots", Access::volumes, &Api::create_snapshots, Input::body},
    {"DELETE", "/v1/snapshots/{}", Access::volumes, &Api::delete_snapshot},
    {"GET", "/v1/targets", Access::volumes, &Api::list_targets},
    {"POST", "/v1/targets", Access::volumes, &Api::create_target, Input::body},
    {"GET", "/v1/targets/{}", Access::volumes, &Api::show_target},
    {"DELETE", "/v1/targets/{}", Access::volumes, &Api::delete_target},
    {"POST", "/v1/targets/{}/attach", Access::volumes, &Api::attach_volume, Input::body},
    {"POST", "/v1/targets/{}/detach", Access::volumes, &Api::detach_volume, Input::body},
    {"POST", "/v1/targets/{}/admit", Access::volumes, &Api::admit_host, Input::body},
    {"POST", "/v1/targets/{}/expel", Access::volumes, &Api::expel_host, Input::body},
    {"GET", "/v1/gateways", Access::volumes, &Api::list_gateways},
    {"DELETE", "/v1/gateways/{}", Access::volumes, &Api::delete_gateway},
};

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

Result<void> check_input(const Request& request, Input input) {
  if (input != Input::query && !request.query.empty()) {
    return Error(Errc::invalid_argument, "this path accepts no query parameters");
  }
  if (input != Input::body && !parse_body(request, {}))
    return Error(Errc::invalid_argument, "this path accepts no body");
  return {};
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

bool Api::authorized(const Request& request) const {
  constexpr std::string_view kScheme = "Bearer ";
  const std::string_view header = request.authorization;
  return header.starts_with(kScheme) && equal_in_constant_time(header.substr(kScheme.size()), token_);
}

object::CallContext Api::call_context() const { return {.deadline = context_.clock.now() + kCallTime, .cancel = {}}; }

client::CallContext Api::volume_context() const { return {.deadline = context_.clock.now() + kCallTime, .cancel = {}}; }

Task<Response> Api::serve(const Route* route, const Request* request, std::string_view argument) {
  if (request->method != "GET") {
    if (const auto understood = check_input(*request, route->input); !understood)
      co_return error_response(understood.error());
  }
  if (route->access == Access::volumes) {
    const bool forwards = context_.forwarder != nullptr && context_.forwarder->forwards();
    if (forwards && !request->forwarded) co_return co_await forward(request);
    if (const auto& known = context_.node.volumes().known(); !known) co_return error_response(known.error());
  }
  // "vol@snap" may come as "vol%40snap".
  const auto decoded = s3::uri_decode(argument, false);
  if (!decoded)
    co_return error_response(Error(Errc::invalid_argument, "the path contains a malformed percent-encoding"));
  const Call call{*request, *decoded};
  co_return co_await (this->*route->handler)(call);
}

Task<Response> Api::handle(Request request) {
  // HEAD is GET without the body, which the HTTP layer leaves out.
  if (request.method == "HEAD") request.method = "GET";
  if (auto response = co_await serve_on_its_node(&request)) co_return *std::move(response);
  std::string allow;
  for (const Route& route : kRoutes) {
    const auto argument = match(route.path, request.path);
    if (!argument) continue;
    if (route.method != request.method) {
      allow += (allow.empty() ? "" : ", ") + std::string(route.method);
      continue;
    }
    const bool free = route.access == Access::open || (route.access == Access::loopback && request.from_loopback);
    if (!free && !authorized(request)) {
      co_return error_response(Error(Errc::unauthenticated,
                                     "the admin token is missing or wrong: send 'Authorization: Bearer TOKEN'; the "
                                     "token is in the file admin_token in the data directory"));
    }
    Response response = co_await serve(&route, &request, *argument);
    if (request.method != "GET" && !request.forwarded) LOG(info, "admin: {}", describe_change(request, response));
    co_return response;
  }
  // Who has no token learns nothing about which paths exist.
  if (request.path.starts_with("/v1/") && !authorized(request)) {
    co_return error_response(Error(Errc::unauthenticated, "the admin token is missing or wrong"));
  }
  if (!allow.empty()) {
    Response response = error_response(Error(
        Errc::invalid_argument, fmt::format("method {} is not allowed on this path; use {}", request.method, allow)));
    response.status = 405;
    response.allow = allow;
    co_return response;
  }
  co_return error_response(Error(Errc::not_found, "no such path; see docs/reference/admin-api.md"));
}

Result<nlohmann::json> parse_body(const Request& request, std::initializer_list<std::string_view> known) {
  if (request.body.empty()) return nlohmann::json::object();
  if (request.body.size() > Api::kMaxBodyBytes) {
    return Error(Errc::too_large, fmt::format("the body is larger than {} bytes", Api::kMaxBodyBytes));
  }
  nlohmann::json body = nlohmann::json::parse(request.body, nullptr, false);
  if (!body.is_object()) return Error(Errc::invalid_argument, "the body is not a JSON object");
  for (const auto& [name, value] : body.items()) {
    if (std::find(known.begin(), known.end(), name) == known.end()) {
      return Error(Errc::invalid_argument,
                   fmt::format("unknown member '{}'; valid members: {}", name, fmt::join(known, ", ")));
    }
  }
  return body;
}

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

Result<bool> flag_parameter(const Request& request, std::string_view name) {
  if (request.query.empty()) return false;
  for (const std::string_view value : {"=true", "=1", ""}) {
    if (request.query == std::string(name) + std::string(value)) return true;
  }
  for (const std::string_view value : {"=false", "=0"}) {
    if (request.query == std::string(name) + std::string(value)) return false;
  }
  return Error(Errc::invalid_argument, fmt::format("unknown query parameter; this path accepts only {}=true", name));
}

Result<std::string> text_parameter(const Request& request, std::string_view name) {
  const auto parameters = s3::parse_query(request.query);
  if (parameters && parameters->empty()) return std::string();
  if (parameters && parameters->size() == 1 && parameters->front().first == name) return parameters->front().second;
  return Error(Errc::invalid_argument, fmt::format("unknown query parameter; this path accepts only {}=...", name));
}

}  // namespace cairn::admin
