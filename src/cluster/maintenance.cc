#include "cluster/maintenance.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "base/assert.h"
#include "base/health_codes.h"
#include "base/units.h"
#include "cluster/links/link_problems.h"
#include "cluster/sets/set_conditions.h"
#include "cluster/tolerance.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

std::set<Id128> nodes_in_maintenance(const control::ClusterMap& map) {
  std::set<Id128> nodes;
  for (const control::NodeEntry& node : map.nodes) {
    if (node.in_maintenance()) nodes.insert(node.id);
  }
  return nodes;
}

bool group_serves_without(const GroupCondition& group, const std::set<Id128>& stopped) {
  using Replica = ReplicaCondition;
  const auto remains = [&](const Replica& one) { return one.is_whole() && !one.wiped && !stopped.contains(one.node); };
  const auto has_quorum = [&](auto votes) {
    return 2 * std::ranges::count_if(group.replicas, [&](const Replica& one) { return votes(one) && remains(one); }) >
           std::ranges::count_if(group.replicas, votes);
  };
  const auto has_voted = [&](const Replica& one) { return std::ranges::count(group.earlier_voters, one.member) > 0; };
  // The membership may change before the node stops: leaving members go, and a learner on that node gets a vote.
  return has_quorum([](const Replica& one) { return one.votes; }) &&
         has_quorum([&](const Replica& one) { return one.votes || (!one.leaving && stopped.contains(one.node)); }) &&
         has_quorum([&](const Replica& one) { return !one.leaving && (one.votes || stopped.contains(one.node)); }) &&
         (group.earlier_voters.empty() || has_quorum(has_voted)) &&
         std::ranges::any_of(group.replicas,
                             [&](const Replica& one) { return remains(one) && !one.corrupt && !one.lost_keys; });
}

// Only the groups and sets that `node` has a part of count.
std::set<control::PoolId> pools_needing(const control::ClusterMap& map, const std::vector<GroupCondition>& groups,
                                        const Id128& node, const std::set<Id128>& stopped) {
  const auto is_on_node = [&](engine::GroupId id) {
    return std::ranges::count(groups[id.value].replicas, node, &ReplicaCondition::node) > 0;
  };
  const auto position_remains = [&](engine::GroupId id) {
    const GroupCondition& group = groups[id.value];
    return group.position && group.position->complete && !stopped.contains(group.replicas.front().node);
  };
  std::set<control::PoolId> pools;
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    if (map.is_coded(id) || !is_on_node(id)) continue;
    const auto serves = [&](const GroupCondition& group) { return group_serves_without(group, stopped); };
    const auto sides = sides_of_voter_swap(map, id, groups[id.value]);
    if (sides.empty() ? !serves(groups[id.value]) : !std::ranges::all_of(sides, serves))
      pools.insert(map.groups[id.value].pool);
  }
  for (const Set set : sets_of(map)) {
    const control::PoolId pool = map.groups[set.front().value].pool;
    if (std::ranges::any_of(set, is_on_node) && std::ranges::count_if(set, position_remains) < map.code_of(pool).data)
      pools.insert(pool);
  }
  std::erase_if(pools, [&](control::PoolId pool) { return map.pools[pool.value].removed; });
  return pools;
}

// A learner counts against the quorum, since it may be promoted at any moment.
bool etcd_serves_without(const Survey& survey, const std::set<Id128>& stopped) {
  const auto remains = [&](const EtcdMember& member) {
    const auto node = std::ranges::find(survey.map.nodes, member.peer, &control::NodeEntry::etcd_peer);
    if (member.learner || node == survey.map.nodes.end() || stopped.contains(node->id)) return false;
    const std::optional<NodeReport>& report = survey.nodes.at(node->id).report;
    return report && !report->etcd_failing;
  };
  const std::vector<EtcdMember>& members = survey.etcd.members;
  return members.empty() || 2 * std::ranges::count_if(members, remains) > std::ssize(members);
}

// Replicas on both ends are in sync through a third node, but can't form a quorum with each other.
std::optional<std::string> find_cut_link(const Survey& survey, const std::set<Id128>& stopped) {
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (stopped.contains(node.id) || !survey.is_up(node.id)) continue;
    for (const LinkFault& fault : survey.nodes.at(node.id).report->link_faults) {
      const control::NodeEntry* peer = survey.map.find_node(fault.peer);
      if (peer == nullptr || !fault.is_down() || !fault.client.empty() || stopped.contains(peer->id)) continue;
      if (is_known_to_run(survey, peer->id)) return fmt::format("node {} can't call node {}", node.name, peer->name);
    }
  }
  return std::nullopt;
}

// What happens if the node stops together with all that are in maintenance; empty: nothing.
std::string harm_of_stopping(const Survey& survey, const std::vector<GroupCondition>& groups, const Id128& node) {
  std::set<Id128> stopped = nodes_in_maintenance(survey.map);
  stopped.insert(node);
  std::vector<std::string> harms;
  for (const control::PoolId pool : pools_needing(survey.map, groups, node, stopped))
    harms.push_back(fmt::format("data of pool '{}' would be unavailable", control::name_of(survey.map, pool)));
  if (!etcd_serves_without(survey, stopped)) harms.emplace_back("etcd would have no quorum");
  if (const auto cut = find_cut_link(survey, stopped)) harms.push_back("I/O could stop because " + *cut);
  return fmt::to_string(fmt::join(harms, ", and "));
}

std::string cure_of_refused_maintenance(const Survey& survey, const Id128& node) {
  if (find_cut_link(survey, {node})) return "repair the links that cairn health names first";
  for (const control::NodeEntry& other : survey.map.nodes) {
    if (other.id == node) continue;
    if (!survey.is_up(other.id)) return fmt::format("bring node {} back first", other.name);
    if (other.in_maintenance())
      return fmt::format("end the other maintenance first: cairn node maintenance {} --stop", other.name);
  }
  return "cairn health shows what is still catching up, and how many failures each pool survives";
}

// The stopped node without which `source` can't be dropped, although all else is done: too few others are in sync.
std::optional<Id128> node_awaited_by(const Survey& survey, const GroupCondition& group,
                                     const ReplicaCondition& source) {
  if (group.replicas.size() <= group.wanted || (source.leaving && !group.position)) return std::nullopt;
  std::optional<Id128> awaited;
  uint32_t whole = 0;
  for (const ReplicaCondition& other : group.replicas) {
    if (&other == &source) continue;
    const bool is_stopped = other.rebuild_suspended || survey.nodes.at(other.node).state == NodeState::down;
    if (other.leaving || !(is_stopped || other.is_whole())) return std::nullopt;
    if (is_stopped) awaited = other.node;
    whole += other.is_whole() ? 1 : 0;
  }
  return whole < group.wanted ? awaited : std::nullopt;
}

// Names the nodes on whose draining devices every remaining replica waits for a stopped node.
void explain_waiting_drains(const Survey& survey, const std::vector<GroupCondition>& groups, Health& health) {
  const control::ClusterMap& map = survey.map;
  std::map<Id128, Id128> awaited_by_node;
  std::set<Id128> advancing;
  for (size_t number = 0; number < groups.size(); ++number) {
    for (const ReplicaCondition& replica : groups[number].replicas) {
      if (!replica.misplaced) continue;
      if (!map.devices[replica.slot.device].draining && !map.find_node(replica.node)->draining) continue;
      const std::optional<Id128> awaited = node_awaited_by(survey, groups[number], replica);
      // A move within a node needs only its own copy.
      if (awaited && (groups[number].position || map.groups[number].replaced == 0)) {
        awaited_by_node[replica.node] = *awaited;
      } else {
        advancing.insert(replica.node);
      }
    }
  }
  for (const auto& [node, awaited] : awaited_by_node) {
    if (advancing.contains(node)) continue;
    const std::string& name = map.find_node(awaited)->name;
    // Without maintenance a rebuild ends the wait, so the commands that follow the drain must not give up.
    const bool is_planned = map.find_node(awaited)->in_maintenance();
    health.problems.emplace_back(is_planned ? health_code::kDrainWaiting : health_code::kDrainDelayed,
                                 fmt::format("the drain on node {} waits for node {}, which is down{}",
                                             map.find_node(node)->name, name, is_planned ? " for maintenance" : ""),
                                 Duration{}, "the old replicas stay until all others are in sync",
                                 fmt::format("start node {}, and the drain continues automatically", name), node);
  }
}

}  // namespace

Result<MapChange> begin_maintenance(const Survey& survey, const control::NodeEntry& node, Duration length) {
  ASSERT(length >= seconds(1));
  ASSERT(length <= kLongestMaintenance);
  if (!survey.map.is_cluster())
    return Error(Errc::condition_failed,
                 "this node is not part of a cluster, so all data would be unavailable without it");
  if (node.removing) return Error(Errc::condition_failed, fmt::format("node {} is being removed", node.name));
  if (const std::string harm = harm_of_stopping(survey, assess(survey), node.id); !harm.empty()) {
    return Error(Errc::condition_failed,
                 fmt::format("without node {}, {}; {}", node.name, harm, cure_of_refused_maintenance(survey, node.id)));
  }
  std::set<Id128> checked = nodes_in_maintenance(survey.map);
  checked.insert(node.id);
  const uint64_t until = survey.unix_s + static_cast<uint64_t>(length.ms() / 1000);
  return MapChange([id = node.id, checked, until](control::ClusterMap& map) -> Result<void> {
    if (!std::ranges::includes(checked, nodes_in_maintenance(map)))
      return Error(Errc::busy, "the maintenance of another node has just begun; run this again");
    const auto entry = std::ranges::find(map.nodes, id, &control::NodeEntry::id);
    if (entry == map.nodes.end()) return Error(Errc::not_found, "the node has been removed");
    entry->maintenance_until_unix_s = until;
    return {};
  });
}

MapChange end_maintenance(const Id128& node) {
  return [node](control::ClusterMap& map) {
    const auto entry = std::ranges::find(map.nodes, node, &control::NodeEntry::id);
    if (entry != map.nodes.end()) entry->maintenance_until_unix_s = 0;
    return Result<void>();
  };
}

std::optional<control::ClusterMap> expire_maintenance(const Survey& survey) {
  const auto is_over = [&](const control::NodeEntry& node) {
    const Duration left = maintenance_left(survey, node);
    // A deadline that no command can set comes from a wrong clock, and must not suspend rebuilds for years.
    return node.in_maintenance() && (node.removing || left == Duration{} || left > kLongestMaintenance * 2);
  };
  if (std::ranges::none_of(survey.map.nodes, is_over)) return std::nullopt;
  control::ClusterMap map = survey.map;
  for (control::NodeEntry& node : map.nodes) {
    if (is_over(node)) node.maintenance_until_unix_s = 0;
  }
  ++map.epoch;
  return map;
}

Duration maintenance_left(const Survey& survey, const control::NodeEntry& node) {
  const uint64_t left = std::max(node.maintenance_until_unix_s, survey.unix_s) - survey.unix_s;
  return seconds(static_cast<int64_t>(std::min<uint64_t>(left, UINT32_MAX)));
}

void explain_maintenance(const Survey& survey, const std::vector<GroupCondition>& groups, Health& health) {
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (!node.in_maintenance()) continue;
    const std::string harm = survey.is_up(node.id) ? harm_of_stopping(survey, groups, node.id) : "";
    health.problems.emplace_back(
        health_code::kNodeMaintenance,
        fmt::format("node {} is in maintenance for another {}", node.name,
                    format_duration(maintenance_left(survey, node))),
        Duration{}, harm.empty() ? "its replicas are not rebuilt while it is down" : "do not stop it now: " + harm,
        fmt::format("when the work is done: cairn node maintenance {} --stop", node.name));
  }
  explain_waiting_drains(survey, groups, health);
}

}  // namespace cairn::cluster
