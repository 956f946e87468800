#include "cluster/health/group_problems.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "base/health_codes.h"
#include "cluster/health/count_of.h"
#include "cluster/planner/feasibility.h"
#include "cluster/planner/places.h"
#include "cluster/recovery/hidden_writes.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

constexpr const char* kChooseHistory = "replicas have diverged: choose a history with one of the commands listed here";
constexpr const char* kUndoRollback =
    "a node listed here has gone back to an earlier state: restore its latest state, which loses nothing; otherwise "
    "start all other nodes, and accept the loss: cairn cluster recover";
constexpr const char* kProvideDevices = "repair or replace the nodes and devices listed here";

// Rules that the cluster can't meet as it is. Returns whether there is one.
bool explain_pools(const Survey& survey, const control::Topology& topology, Health& health) {
  const auto staying = static_cast<size_t>(std::ranges::count(survey.map.nodes, false, &control::NodeEntry::removing));
  bool unmet = false;
  for (const control::PoolId pool : topology.pools()) {
    const control::PoolEntry& rule = topology.pool(pool);
    if (rule.removed && rule.code) continue;
    std::set<std::string> unlabelled;
    for (uint32_t device = 0; device < survey.map.devices.size(); ++device) {
      const uint32_t number = topology.node_of({.device = device});
      const control::NodeEntry& node = survey.map.nodes[number];
      if (is_labelled(rule.domain) && topology.has_class_of(pool, device) && !node.draining &&
          label_of(node, rule.domain).empty()) {
        unlabelled.insert(node.name);
      }
    }
    if (!unlabelled.empty()) {
      health.problems.emplace_back(health_code::kNodeUnlabelled,
                                   fmt::format("pool '{}' can't use nodes that have no {}: {}", rule.name,
                                               name_of(rule.domain), fmt::join(unlabelled, ", ")),
                                   Duration{}, "their space is unused",
                                   fmt::format("cairn node set NODE --{} NAME", name_of(rule.domain)));
    }
    // Too few nodes are reported with the degraded groups.
    const uint32_t wanted = wanted_places(survey.map, pool);
    const uint32_t places =
        count_places(topology, pool, [&](uint32_t device) { return topology.allows(pool, device); });
    const bool needs_nodes = !rule.code && survey.map.rule_of(pool).domain != control::FailureDomain::device;
    if (places >= wanted || (needs_nodes && staying < wanted)) continue;
    unmet = true;
    Shortage shortage = shortage_of(topology, pool, places);
    health.problems.emplace_back(health_code::kNoPlace, std::move(shortage.what), Duration{},
                                 "its groups have too few replicas, or have them in the wrong places",
                                 std::move(shortage.cure));
  }
  return unmet;
}

// Whether a group needs another replica, and failures have left its pool too few devices, however empty they are.
bool lacks_working_devices(const Survey& survey, const control::Topology& topology,
                           const std::vector<GroupCondition>& groups) {
  const control::ShardLoads loads = loads_of(survey, topology, groups);
  for (const control::PoolId pool : topology.pools()) {
    const auto is_short = [&](engine::GroupId id) { return groups[id.value].unplaced > 0; };
    if (std::ranges::none_of(topology.pool(pool).groups, is_short)) continue;
    const uint32_t places =
        count_places(topology, pool, [&](uint32_t device) { return topology.allows(pool, device); });
    if (usable_places(topology, loads, pool) < std::min(places, wanted_places(survey.map, pool))) return true;
  }
  return false;
}

void explain_lack_of_places(const control::ClusterMap& map, const std::vector<GroupCondition>& groups,
                            size_t staying_nodes, bool lacks_devices, Health& health) {
  uint32_t lacking_nodes = 0;
  uint32_t wanted = 0;
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const GroupCondition& group = groups[id.value];
    if (group.position || group.wanted <= staying_nodes || map.rule_of(id).domain == control::FailureDomain::device)
      continue;
    ++lacking_nodes;
    wanted = std::max(wanted, group.wanted);
  }
  if (lacking_nodes > 0) {
    health.problems.emplace_back(health_code::kNoPlace,
                                 fmt::format("the replicas of {} need {} nodes, and have only {}",
                                             count_of(lacking_nodes, "group"), wanted, staying_nodes),
                                 Duration{}, "they stay on the nodes where they are, and missing ones are not rebuilt",
                                 fmt::format("add {}: cairn cluster token", count_of(wanted - staying_nodes, "node")));
  }
  if (health.groups_without_place <= lacking_nodes) return;
  if (lacks_devices) {
    health.problems.emplace_back(health_code::kNoPlace,
                                 fmt::format("too few devices work for the replicas of {}",
                                             count_of(health.groups_without_place - lacking_nodes, "group")),
                                 Duration{}, "rebuilding and draining are blocked", kProvideDevices);
    return;
  }
  health.problems.emplace_back(health_code::kNoPlace,
                               fmt::format("no {} has room for a replica of {}", health.is_cluster ? "node" : "device",
                                           count_of(health.groups_without_place - lacking_nodes, "group")),
                               Duration{}, "rebuilding and draining are blocked",
                               "add a node or a device, or delete data");
}

// Neither an election nor a catch-up ends a divergence.
bool needs_choice_of_history(const GroupCondition& group) {
  return std::ranges::any_of(group.replicas,
                             [](const ReplicaCondition& one) { return one.diverged && !one.absent && !one.leaving; });
}

bool is_only_replica_rolled_back(const Survey& survey, const GroupCondition& group) {
  return (group.wanted == 1 || group.replicas.size() == 1) &&
         std::ranges::any_of(group.replicas, [&](const ReplicaCondition& one) { return is_rolled_back(survey, one); });
}

}  // namespace

void explain_groups(const Survey& survey, const std::vector<GroupCondition>& groups, const Outlook& outlook,
                    Health& health) {
  const control::Topology topology(survey.map);
  uint32_t wanted = 0;  // by the degraded groups, at most
  uint32_t least_wanted = UINT32_MAX;
  uint32_t wanted_nodes = 0;
  // Without the positions of coded pools.
  uint32_t degraded = 0;
  uint32_t unavailable = 0;
  uint32_t unused = 0;  // of removed pools, without a leader
  bool lacks_quorum = false;
  bool lacks_replicas = false;  // for a quorum
  std::set<std::string> needed;
  Duration unavailable_for{};
  Duration degraded_for{};
  size_t fewest = SIZE_MAX;
  bool absences = false;
  bool unavailable_diverged = false;
  bool rolled_back = false;
  bool degraded_diverged = false;
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const GroupCondition& group = groups[id.value];
    if (group.position) continue;
    const control::PoolId pool = survey.map.groups[id.value].pool;
    if (!group.leader && pool.value < survey.map.pools.size() && survey.map.pools[pool.value].removed) {
      ++unused;
      continue;
    }
    unavailable += group.leader ? 0 : 1;
    lacks_quorum |= !group.leader && survey.map.groups[id.value].replicated();
    const auto absent = static_cast<size_t>(std::ranges::count(group.replicas, true, &ReplicaCondition::absent));
    lacks_replicas |= !group.leader && 2 * absent >= group.replicas.size();
    (group.leader ? degraded_diverged : unavailable_diverged) |= needs_choice_of_history(group);
    rolled_back |= !group.leader && is_only_replica_rolled_back(survey, group);
    if (group.is_degraded()) {
      ++degraded;
      if (survey.map.rule_of(id).domain != control::FailureDomain::device)
        wanted_nodes = std::max(wanted_nodes, group.wanted);
      fewest = std::min(fewest, group.whole_replicas());
      wanted = std::max(wanted, group.wanted);
      least_wanted = std::min(least_wanted, group.wanted);
    }
    for (const ReplicaCondition& replica : group.replicas) {
      if (!replica.absent) continue;
      absences = true;
      Duration& longest = group.leader ? degraded_for : unavailable_for;
      longest = std::max(longest, replica.absent_for);
      if (outlook.stuck.contains(id)) needed.insert(survey.map.nodes[topology.node_of(replica.slot)].name);
    }
  }
  if (unavailable > 0 && !health.is_cluster && !lacks_quorum) {
    health.problems.emplace_back(health_code::kGroupsUnavailable,
                                 fmt::format("{} of {} groups are unavailable", unavailable, health.groups),
                                 unavailable_for, "reads and writes of their data fail", "see cairn status");
  } else if (unavailable > 0) {
    health.problems.emplace_back(
        health_code::kGroupsUnavailable, fmt::format("{} of {} groups have no quorum", unavailable, health.groups),
        unavailable_for, "reads and writes of their data fail",
        needed.empty() && unavailable_diverged ? kChooseHistory
        : needed.empty() && rolled_back        ? kUndoRollback
        : needed.empty() ? "wait for the election; if this persists, check the network between the nodes"
        : !health.is_cluster && !lacks_replicas ? "wait for the election; if this lasts a minute, reattach the devices "
                                                  "listed here, or: cairn cluster recover"
        : !health.is_cluster
            ? "reattach the devices listed here; if they are lost: cairn cluster recover"
            : fmt::format("bring back these nodes or their devices: {}; if they are lost: cairn cluster recover",
                          fmt::join(needed, ", ")));
  }
  if (unused > 0) {
    health.problems.emplace_back(
        health_code::kUnusedGroupsDown,
        fmt::format("removed pools have {} without a leader", count_of(unused, "group")), Duration{},
        "drains, the search for lost data and a new pool that reuses them must wait",
        "bring back the nodes and devices listed here; if they are lost: cairn cluster recover, then remove them");
  }
  if (outlook.outage) {
    health.problems.emplace_back(
        health_code::kRebuildPaused, "rebuilding is paused because too many nodes are down", Duration{},
        "missing replicas are not replaced",
        fmt::format("bring the nodes back; if they are lost: {}",
                    outlook.needs_recovery ? "cairn cluster recover" : "cairn node remove NODE --dead"));
  }
  const auto staying = static_cast<size_t>(std::ranges::count(survey.map.nodes, false, &control::NodeEntry::removing));
  const bool lacks_devices = health.groups_without_place > 0 && lacks_working_devices(survey, topology, groups);
  if (degraded > 0) {
    const std::string cure =
        staying < wanted_nodes ? fmt::format("add {}: cairn cluster token", count_of(wanted_nodes - staying, "node"))
        : absences             ? "repair the nodes and devices listed here"
        : degraded_diverged    ? kChooseHistory
        : lacks_devices        ? kProvideDevices
        : health.groups_without_place > 0 ? "make room for the missing replicas"
                                          : "wait while the replicas catch up: cairn health --wait 1h";
    health.problems.emplace_back(health_code::kGroupsDegraded,
                                 fmt::format("{} of {} groups have {} replicas in sync", degraded, health.groups,
                                             least_wanted == wanted ? fmt::format("fewer than {}", wanted) : "too few"),
                                 degraded_for,
                                 fewest <= 1                 ? "some data has a single copy: one more failure loses it"
                                 : 2 * (fewest - 1) > wanted ? "they survive fewer failures"
                                                             : "one more failure can stop their I/O",
                                 cure);
  }
  const bool rule_unmet = explain_pools(survey, topology, health);
  // The degraded groups ask for nodes too, but a drain gives up waiting only for this problem.
  if (health.groups_without_place > 0 && !rule_unmet && (staying >= wanted_nodes || health.stalled_moves > 0))
    explain_lack_of_places(survey.map, groups, staying, lacks_devices, health);
}

}  // namespace cairn::cluster
