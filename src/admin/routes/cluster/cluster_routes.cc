#include "admin/routes/cluster/cluster_routes.h"

#include <fmt/format.h>

#include <vector>
#include "admin/message.h"
#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "admin/routes/pools/pool_routes.h"
#include "base/units.h"
#include "cluster/maintenance.h"
#include "reactor/task.h"
#include "upgrade/formats.h"

namespace cairn::admin {
namespace {

constexpr uint64_t kDefaultReplicas = 3;
constexpr uint64_t kDefaultTokenSeconds = 24 * 3600;
constexpr uint64_t kMaxTokenSeconds = 30 * kDefaultTokenSeconds;
constexpr uint64_t kMinRebuildRate = 64 * kKiB;

int64_t whole_seconds(Duration duration) { return duration.ms() / 1000; }

json nodes_of(const cluster::Health& health) {
  json nodes = json::array();
  for (const cluster::NodeSummary& node : health.nodes) {
    const auto known = health.formats.releases.find(node.entry.id);
    const auto release = known == health.formats.releases.end() ? cluster::Formats::Release() : known->second;
    nodes.push_back({{"id", node.entry.id.to_string()},
                     {"name", node.entry.name},
                     {"state", cluster::name_of(node.state)},
                     {"address", node.entry.address},
                     {"host", node.entry.host},
                     {"version", release.version},
                     {"format", release.format},
                     {"rack", node.entry.rack},
                     {"zone", node.entry.zone},
                     {"silent_seconds", whole_seconds(node.silent_for)},
                     {"draining", node.entry.draining},
                     {"removing", node.entry.removing},
                     {"etcd", node.entry.runs_etcd},
                     {"controller", node.controller},
                     {"demoted", node.demoted},
                     {"maintenance", node.entry.in_maintenance()},
                     {"maintenance_seconds", whole_seconds(node.maintenance_left)},
                     {"devices", json_list(node.devices, &Id128::to_string)},
                     {"replicas", node.replicas},
                     {"leaders", node.leaders},
                     {"replica_bytes", node.replica_bytes},
                     {"total_bytes", node.total_bytes},
                     {"used_bytes", node.used_bytes}});
  }
  return nodes;
}

json format_json(const cluster::Formats& formats) {
  const Result<void> checked =
      formats.is_latest() ? Error(Errc::already_exists, "") : cluster::check_format_step(formats, false);
  return {{"current", formats.current},
          {"latest", upgrade::kLatestFormat},
          {"can_upgrade", checked.has_value()},
          {"obstacle", checked ? "" : checked.error().message()},
          {"old_clients", formats.old_clients}};
}

// The body's one member, a number from `least` to `most`.
Result<uint64_t> sole_number(const Request& request, const char* name, uint64_t missing, uint64_t least, uint64_t most,
                             decltype(&number_member) member = &number_member) {
  TRY(const json body, parse_body(request, {name}));
  TRY(const uint64_t number, member(body, name, missing));
  if (number >= least && number <= most) return number;
  return Error(Errc::invalid_argument, fmt::format("'{}' must be from {} to {}", name, least, most));
}

// Zero: the maintenance is to end.
Result<Duration> maintenance_length(const Request& request) {
  TRY(const json body, parse_body(request, {"seconds", "stop"}));
  TRY(const bool stop, flag_member(body, "stop"));
  TRY(const uint64_t count, number_member(body, "seconds", 0));
  if (stop == has_member(body, "seconds")) return Error(Errc::invalid_argument, "specify either 'seconds' or 'stop'");
  if (!stop && (count == 0 || count > static_cast<uint64_t>(whole_seconds(cluster::kLongestMaintenance))))
    return Error(Errc::invalid_argument, "a maintenance lasts from 1 second to 7 days");
  return seconds(static_cast<int64_t>(count));
}

Result<json> new_join_token(const Call& call, uint64_t valid_seconds) {
  TRY(const auto token, call.api.node.cluster().token(seconds(static_cast<int64_t>(valid_seconds))));
  return json{{"join_token", token.text},
              {"expires_unix_s", token.expires_unix_s},
              {"loopback", token.loopback},
              {"encrypted", token.encrypted}};
}

JsonTask show_health(const Call& call) { co_return health_json(co_await call.api.node.cluster().health()); }

JsonTask list_nodes(const Call& call) {
  const cluster::Health health = co_await call.api.node.cluster().health();
  co_return json{{"nodes", nodes_of(health)}};
}

JsonTask init_cluster(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"replicas", "trusted_network"}));
  CO_TRY(const uint64_t replicas, number_member(body, "replicas", kDefaultReplicas));
  CO_TRY(const bool trusted_network, flag_member(body, "trusted_network"));
  if (replicas < 1 || replicas > cluster::kMaxReplicas)
    co_return Error(Errc::invalid_argument, fmt::format("'replicas' must be from 1 to {}", cluster::kMaxReplicas));
  CO_TRY(co_await call.api.node.cluster().init(static_cast<uint32_t>(replicas), trusted_network));
  co_return new_join_token(call, kDefaultTokenSeconds);
}

JsonTask issue_join_token(const Call& call) {
  CO_TRY(const auto valid, sole_number(call.request, "valid_seconds", kDefaultTokenSeconds, 1, kMaxTokenSeconds));
  co_return new_join_token(call, valid);
}

JsonTask restore_cluster(const Call& call) {
  CO_TRY(parse_body(call.request, {}));
  CO_TRY(co_await call.api.node.cluster().restore());
  co_return health_json(co_await call.api.node.cluster().health());
}

JsonTask upgrade_cluster(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"force"}));
  CO_TRY(const auto force, flag_member(body, "force"));
  CO_TRY(const auto before, co_await call.api.node.cluster().upgrade(force));
  co_return json{{"format", upgrade::kLatestFormat}, {"previous_format", before}};
}

JsonTask limit_rebuild(const Call& call) {
  CO_TRY(const auto rate, sole_number(call.request, "bytes_per_second", 0, 0, kTiB, &rate_member));
  if (rate != 0 && rate < kMinRebuildRate) {
    co_return Error(Errc::invalid_argument, fmt::format("the rate must be at least {} per second, or 0 for automatic",
                                                        format_size_exact(kMinRebuildRate)));
  }
  CO_TRY(co_await call.api.node.cluster().set_rebuild_rate(rate));
  co_return json{{"bytes_per_second", rate}};
}

JsonTask drain_node(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"stop"}));
  CO_TRY(const auto stop, flag_member(body, "stop"));
  CO_TRY(const auto node, co_await call.api.node.cluster().depart(
                              call.name, stop ? cluster::Departure::stay : cluster::Departure::drain));
  co_return json{{"id", node.node.to_string()}, {"draining", !stop}};
}

JsonTask maintain_node(const Call& call) {
  CO_TRY(const auto length, maintenance_length(call.request));
  const bool begins = length > Duration{};
  control::NodeEntry node;
  const auto prepare = [&](const cluster::Survey& survey) -> Result<cluster::MapChange> {
    TRY(node, cluster::find_node(survey.map, call.name));
    if (begins) return cluster::begin_maintenance(survey, node, length);
    return cluster::end_maintenance(node.id);
  };
  CO_TRY(co_await call.api.node.cluster().reconfigure(prepare));
  co_return json{{"id", node.id.to_string()}, {"maintenance", begins}, {"maintenance_seconds", whole_seconds(length)}};
}

JsonTask remove_node(const Call& call) {
  const bool names_lost = call.request.query.starts_with("lost");
  CO_TRY(const auto gone, flag_parameter(call.request, names_lost ? "lost" : "dead"));
  using cluster::Departure;
  const Departure how = !gone ? Departure::remove : names_lost ? Departure::remove_lost : Departure::remove_dead;
  CO_TRY(const auto node, co_await call.api.node.cluster().depart(call.name, how));
  co_return json{{"id", node.node.to_string()}, {"removing", true}, {"lost_groups", node.lost_groups}};
}

}  // namespace

json health_json(const cluster::Health& health) {
  json problems = json::array();
  for (const cluster::Problem& problem : health.problems) {
    problems.push_back({{"code", problem.code},
                        {"what", problem.what},
                        {"since_seconds", whole_seconds(problem.since)},
                        {"danger", problem.danger},
                        {"cure", problem.cure}});
    if (!problem.node.is_zero()) problems.back()["node"] = problem.node.to_string();
  }
  return {{"healthy", health.healthy},
          {"settled", health.settled},
          {"cluster", health.is_cluster},
          {"epoch", health.epoch},
          {"format", format_json(health.formats)},
          {"replicas", health.replicas},
          {"groups",
           {{"total", health.groups},
            {"degraded", health.degraded_groups},
            {"unavailable", health.unavailable_groups},
            {"copying", health.copying_groups},
            {"without_place", health.groups_without_place}}},
          {"rebuild",
           {{"left_bytes", health.bytes_to_copy},
            {"copied_bytes", health.copied_bytes},
            {"eta_seconds", whole_seconds(health.eta)},
            {"bytes_per_second_limit", health.rebuild_rate}}},
          {"problems", std::move(problems)},
          {"advice", health.advice},
          {"pools", pools_json(health)},
          {"nodes", nodes_of(health)}};
}

std::vector<Route> cluster_routes() {
  return {
      {"GET", "/v1/health", kViewers, &show_health, Input::none, Trait::monitor},
      // A join token leads to all secrets of the cluster.
      {"POST", "/v1/cluster/init", kAdministrators, {&init_cluster, 201}, Input::body},
      {"POST", "/v1/cluster/token", kAdministrators, &issue_join_token, Input::body},
      {"POST", "/v1/cluster/restore", kAdministrators, &restore_cluster},
      {"POST", "/v1/cluster/upgrade", kAdministrators, &upgrade_cluster, Input::body},
      {"POST", "/v1/cluster/rebuild-rate", kOperators, &limit_rebuild, Input::body},
      {"GET", "/v1/nodes", kViewers, &list_nodes, Input::none, Trait::monitor},
      {"POST", "/v1/nodes/{}/drain", kOperators, &drain_node, Input::body},
      {"POST", "/v1/nodes/{}/maintenance", kOperators, &maintain_node, Input::body},
      {"DELETE", "/v1/nodes/{}", kAdministrators, {&remove_node, 202}, Input::query},
  };
}

}  // namespace cairn::admin
