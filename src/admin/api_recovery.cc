// Recovery from lost nodes and devices, and new addresses for all nodes.
#include <algorithm>
#include <array>
#include <map>

#include "admin/recovery_routes.h"
#include "cluster/operations.h"
#include "control/pools.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

constexpr size_t kMaxNodeAddresses = 4096;

json node_address_json(const control::NodeEntry& node) {
  return {{"id", node.id.to_string()}, {"name", node.name}, {"address", node.address}};
}

json losses_json(const cluster::Recovery& recovery) {
  // In the order of GroupRecovery::Loss.
  constexpr std::array kLossNames = {"none",       "recent_writes",   "other_history",
                                     "everything", "unreadable_keys", "partial_copy"};
  std::map<std::pair<control::PoolId, cluster::GroupRecovery::Loss>, std::vector<uint32_t>> groups;
  for (const cluster::GroupRecovery& one : recovery.plan.groups) {
    const bool is_empty =
        one.entry.pool.value < recovery.map.pools.size() && recovery.map.pools[one.entry.pool.value].removed;
    groups[{one.entry.pool, is_empty ? cluster::GroupRecovery::Loss::none : one.loss}].push_back(one.group.value);
  }
  json losses = json::array();
  for (const auto& [kind, numbers] : groups) {
    losses.push_back({{"pool", control::name_of(recovery.map, kind.first)},
                      {"pool_groups", std::ranges::count(recovery.map.groups, kind.first, &control::GroupEntry::pool)},
                      {"loss", kLossNames.at(static_cast<size_t>(kind.second))},
                      {"groups", numbers}});
  }
  return losses;
}

}  // namespace

JsonTask recover_cluster(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"keep", "discard_diverged", "confirm"}));
  cluster::RecoveryOptions options;
  CO_TRY(options.keep, text_member(body, "keep", kMaxNameBytes));
  CO_TRY(options.discard_diverged, flag_member(body, "discard_diverged"));
  if (has_member(body, "confirm")) {
    CO_TRY(options.confirmed, text_member(body, "confirm", kMaxNameBytes));
  }
  CO_TRY(const cluster::Recovery recovery, co_await call.context.node.cluster().recover(options));
  json nodes = json::array();
  for (const Id128& node : recovery.plan.lost_nodes) nodes.push_back(node_address_json(*recovery.map.find_node(node)));
  co_return json{{"needed", recovery.is_needed()},
                 {"recovered", recovery.is_needed() && options.confirmed.has_value()},
                 {"plan", recovery.digest()},
                 {"lost_nodes", std::move(nodes)},
                 {"losses", losses_json(recovery)},
                 {"restarts_etcd", recovery.restarts_etcd},
                 {"upgrades_format", recovery.upgrades_format()},
                 {"electing_groups", recovery.plan.electing_groups},
                 {"diverged_groups", recovery.plan.undecided_groups}};
}

JsonTask readdress_cluster(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"addresses"}));
  const json list = body.value("addresses", json::array());
  const auto is_text = [](const json& one) { return one.is_string(); };
  if (!list.is_array() || list.size() > kMaxNodeAddresses || !std::all_of(list.begin(), list.end(), is_text)) {
    co_return Error(Errc::invalid_argument,
                    fmt::format("'addresses' must be a list of up to {} texts", kMaxNodeAddresses));
  }
  CO_TRY(const auto moved, co_await call.context.node.cluster().readdress(list.get<std::vector<std::string>>()));
  json nodes = json::array();
  for (const control::NodeEntry& node : moved) nodes.push_back(node_address_json(node));
  co_return json{{"moved", std::move(nodes)}};
}

}  // namespace cairn::admin
