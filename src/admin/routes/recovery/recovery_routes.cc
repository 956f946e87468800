// Recovery from lost nodes and devices, and new addresses for all nodes.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <set>
#include <vector>

#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/devices/device_routes.h"
#include "admin/routes/groups.h"
#include "base/reason.h"
#include "cluster/operations.h"
#include "control/pools.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxNodeAddresses = 4096;

json node_address_json(const control::NodeEntry& node) {
  return {{"id", node.id.to_string()}, {"name", node.name}, {"address", node.address}};
}

json losses_json(const control::ClusterMap& map, const cluster::Losses& groups) {
  // In the order of GroupRecovery::Loss.
  constexpr std::array kLossNames = {"none",         "recent_writes", "other_history", "everything", "unreadable_keys",
                                     "partial_copy", "fragments",     "corrupt_pages", "index"};
  json losses = json::array();
  for (const auto& [kind, ids] : groups) {
    losses.push_back({{"pool", control::name_of(map, kind.first)},
                      {"pool_groups", std::ranges::count(map.groups, kind.first, &control::GroupEntry::pool)},
                      {"loss", kLossNames.at(static_cast<size_t>(kind.second))},
                      {"groups", json_list(ids, &engine::GroupId::value)}});
  }
  return losses;
}

// The system group records which guest may write to a volume.
bool may_fence_guests(const cluster::Losses& losses) {
  using Loss = cluster::GroupRecovery::Loss;
  return std::ranges::any_of(losses, [](const cluster::Losses::value_type& part) {
    const Loss loss = part.first.second;
    return loss != Loss::none && loss != Loss::corrupt_pages && loss != Loss::index &&
           std::ranges::count(part.second, control::kSystemGroup) > 0;
  });
}

json pool_names_json(const control::ClusterMap& map, const std::set<control::PoolId>& pools) {
  return json_list(pools, [&map](control::PoolId pool) { return control::name_of(map, pool); });
}

Result<json> losses_without_json(const cluster::Survey& survey, const Id128& owner) {
  TRY(const cluster::Losses losses, cluster::losses_without(survey, owner));
  return json{{"losses", losses_json(survey.map, losses)},
              {"may_fence_guests", may_fence_guests(losses)},
              {"unverified_pools", pool_names_json(survey.map, cluster::unverified_pools(survey, {}, {owner}))}};
}

JsonTask show_node_losses(const Call& call) {
  const cluster::Survey survey = co_await call.api.node.cluster().survey_with_buckets();
  CO_TRY(const control::NodeEntry node, cluster::find_node(survey.map, call.name));
  CO_TRY(cluster::check_departure(survey, node.id, cluster::Departure::remove_lost));
  co_return losses_without_json(survey, node.id);
}

JsonTask show_device_losses(const Call& call) {
  CO_TRY(const Id128 device, parse_device_id(call.name));
  const cluster::Survey survey = co_await call.api.node.cluster().survey_with_buckets();
  if (survey.map.find_device(device) == nullptr)
    co_return Error(Errc::not_found, fmt::format("there is no device {}", device.to_string()));
  co_return losses_without_json(survey, device);
}

JsonTask show_salvage(const Call& call) {
  const SalvageStatus status = call.api.node.salvage_status();
  co_return json{{"path", status.path},
                 {"running", status.running},
                 {"shards", status.shards},
                 {"done_shards", status.done_shards},
                 {"reason", reason_name(status.reason)},
                 {"fragments", status.counts.fragments},
                 {"checked", status.counts.checked},
                 {"restored", status.counts.restored},
                 {"repaired_pages", status.counts.repaired_pages},
                 {"unreadable", status.counts.unreadable},
                 {"problem", status.problem}};
}

JsonTask start_salvage(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"path"}));
  CO_TRY(std::string path, text_member(body, "path", 4096));
  CO_TRY(co_await call.api.node.salvage_device(std::move(path)));
  co_return co_await show_salvage(call);
}

JsonTask recover_cluster(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"keep", "discard_diverged", "confirm"}));
  cluster::RecoveryOptions options;
  CO_TRY(options.keep, text_member(body, "keep", kMaxNameBytes));
  CO_TRY(options.discard_diverged, flag_member(body, "discard_diverged"));
  CO_TRY(options.confirmed, optional_text_member(body, "confirm", kMaxNameBytes));
  CO_TRY(const cluster::Recovery recovery, co_await call.api.node.cluster().recover(options));
  json nodes = json::array();
  for (const Id128& node : recovery.plan.lost_nodes) nodes.push_back(node_address_json(*recovery.map.find_node(node)));
  co_return json{{"needed", recovery.is_needed()},
                 {"recovered", recovery.is_needed() && options.confirmed.has_value()},
                 {"plan", recovery.digest()},
                 {"lost_nodes", std::move(nodes)},
                 {"losses", losses_json(recovery.map, recovery.losses)},
                 {"may_fence_guests", may_fence_guests(recovery.losses)},
                 {"unverified_pools", pool_names_json(recovery.map, recovery.unverified)},
                 {"restarts_etcd", recovery.restarts_etcd},
                 {"upgrades_format", false},
                 {"electing_groups", recovery.plan.electing_groups},
                 {"diverged_groups", recovery.plan.undecided_groups}};
}

JsonTask readdress_cluster(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"addresses"}));
  const json list = body.value("addresses", json::array());
  const auto is_text = [](const json& one) { return one.is_string(); };
  if (!list.is_array() || list.size() > kMaxNodeAddresses || !std::all_of(list.begin(), list.end(), is_text)) {
    co_return Error(Errc::invalid_argument,
                    fmt::format("'addresses' must be a list of up to {} texts", kMaxNodeAddresses));
  }
  CO_TRY(const auto moved, co_await call.api.node.cluster().readdress(list.get<std::vector<std::string>>()));
  co_return json{{"moved", json_list(moved, &node_address_json)}};
}

}  // namespace

std::vector<Route> recovery_routes() {
  return {
      {"GET", "/v1/devices/{}/losses", kViewers, &show_device_losses},
      {"GET", "/v1/salvage", kViewers, &show_salvage},
      {"POST", "/v1/salvage", kAdministrators, &start_salvage, Input::body},
      {"POST", "/v1/cluster/recover", kAdministrators, &recover_cluster, Input::body},
      {"POST", "/v1/cluster/readdress", kAdministrators, &readdress_cluster, Input::body},
      {"GET", "/v1/nodes/{}/losses", kViewers, &show_node_losses},
  };
}

}  // namespace cairn::admin
