#include "cluster/health.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/health_codes.h"
#include "cluster/advice.h"
#include "cluster/health/group_problems.h"
#include "cluster/health/node_problems.h"
#include "cluster/health/outlook.h"
#include "cluster/links/link_problems.h"
#include "cluster/maintenance.h"
#include "cluster/planner/places.h"
#include "cluster/planner/planner.h"
#include "cluster/planner/split_planner.h"
#include "cluster/sets/set_problems.h"
#include "cluster/tolerance.h"
#include "control/balance.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

std::vector<NodeSummary> summarise_nodes(const Survey& survey, const std::vector<GroupCondition>& groups) {
  std::vector<NodeSummary> nodes;
  std::map<Id128, size_t> position;
  for (const control::NodeEntry& entry : survey.map.nodes) {
    const NodeObservation& seen = survey.nodes.at(entry.id);
    position[entry.id] = nodes.size();
    NodeSummary& node = nodes.emplace_back(entry, seen.state, seen.silent_for, entry.id == survey.etcd.controller);
    node.maintenance_left = maintenance_left(survey, entry);
    if (!seen.report) continue;
    node.demoted = seen.report->demoted && !entry.in_maintenance();
    for (const ShardReport& shard : seen.report->shards) {
      node.total_bytes += shard.total_bytes;
      node.used_bytes += shard.used_bytes;
    }
  }
  for (const control::DeviceEntry& device : survey.map.devices)
    nodes[position[device.node]].devices.push_back(device.id);
  for (const GroupCondition& group : groups) {
    if (group.leader && !group.position) ++nodes[position[*group.leader]].leaders;
    for (const ReplicaCondition& replica : group.replicas) {
      ++nodes[position[replica.node]].replicas;
      nodes[position[replica.node]].replica_bytes += group.bytes;
    }
  }
  return nodes;
}

// Clients take a drain for complete when the node has no replicas, and its removal waits for the audits.
void count_dropped_copies(const Survey& survey, Health& health) {
  for (NodeSummary& node : health.nodes) {
    const auto& report = survey.nodes.at(node.entry.id).report;
    if (!node.entry.draining || !report) continue;
    // A report from before a drop still lists the copy as a replica.
    if (report->epoch < survey.map.epoch && node.replicas == 0)
      node.replicas = static_cast<uint32_t>(report->replicas.size());
    node.replicas += static_cast<uint32_t>(report->dropped.size());
  }
}

// The replicas of a node that has formed a cluster share it until other nodes join.
bool waits_for_nodes(const control::ClusterMap& map, engine::GroupId id, const GroupCondition& group) {
  return map.rule_of(id).domain != control::FailureDomain::device &&
         map.nodes.size() + group.unplaced <= group.wanted &&
         std::ranges::none_of(group.replicas, &ReplicaCondition::misplaced);
}

std::set<Id128> working_devices(const Survey& survey) {
  std::set<Id128> working;
  for (const ShardReport* shard : survey.shard_reports()) {
    if (shard->problem.empty()) working.insert(shard->place.device);
  }
  return working;
}

bool voters_share_domain(const control::Topology& topology, engine::GroupId id, const GroupCondition& group) {
  Exclusion taken(topology, id);
  for (const ReplicaCondition& replica : group.replicas) {
    if (!replica.votes) continue;
    if (!taken.allows_domain_of(replica.slot.device)) return true;
    taken.add_domain_of(replica.slot);
  }
  return false;
}

// Whether a group has more voters in a failure domain than its rule allows, and either can spread them or may be kept
// from that by a failure.
bool has_voters_to_spread(const Survey& survey, const std::vector<GroupCondition>& groups,
                          const std::set<uint32_t>& without_place, bool idle) {
  const control::ClusterMap& map = survey.map;
  const std::set<Id128> working = working_devices(survey);
  const control::Topology topology(map);
  std::set<control::PoolId> with_failure;
  for (uint32_t device = 0; device < map.devices.size(); ++device) {
    if (working.contains(map.devices[device].id)) continue;
    for (const control::PoolId pool : topology.pools()) {
      if (topology.allows(pool, device)) with_failure.insert(pool);
    }
  }
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const GroupCondition& group = groups[id.value];
    if (group.position || group.wanted == 1) continue;
    if (!with_failure.contains(map.groups[id.value].pool) && (idle || without_place.contains(id.value))) continue;
    if (group.unplaced > 0 && waits_for_nodes(map, id, group)) continue;
    const auto is_crowded = [&](const GroupCondition& one) { return voters_share_domain(topology, id, one); };
    const std::vector<GroupCondition> sides = sides_of_voter_swap(map, id, group);
    if (sides.empty() ? is_crowded(group) : std::ranges::any_of(sides, is_crowded)) return true;
  }
  return false;
}

// A failed or missing device can take no replica, like a draining one.
std::vector<std::string> advice_for_working_devices(const Survey& survey) {
  const std::set<Id128> working = working_devices(survey);
  control::ClusterMap map = survey.map;
  for (control::DeviceEntry& device : map.devices) {
    if (survey.nodes.at(device.node).report && !working.contains(device.id)) device.draining = true;
  }
  return protection_advice(map, survey.bucket_indexes);
}

void count_groups(const control::ClusterMap& map, const std::vector<GroupCondition>& groups,
                  const std::set<uint32_t>& without_place, Health& health) {
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const GroupCondition& group = groups[id.value];
    if (!group.leader) {
      // A removed pool has no data that could be unavailable.
      const control::PoolId pool = map.groups[id.value].pool;
      const bool is_removed = pool.value < map.pools.size() && map.pools[pool.value].removed;
      ++(is_removed ? health.degraded_groups : health.unavailable_groups);
      continue;
    }
    if (group.is_degraded()) ++health.degraded_groups;
    if (group.position) continue;
    size_t copies = 0;
    const bool can_move = !without_place.contains(id.value) && !waits_for_nodes(map, id, group);
    const size_t moves = is_misplaced(group) && can_move ? std::max(group.unplaced, 1U) : 0;
    for (const ReplicaCondition& replica : group.replicas) {
      if (!replica.absent && !replica.is_whole() && !replica.leaving && !replica.diverged) ++copies;
    }
    if (copies + moves > 0) ++health.copying_groups;
    health.bytes_to_copy += std::max(copies, moves) * group.bytes;
  }
}

void estimate_rebuild(const Survey& survey, const std::vector<GroupCondition>& groups, Health& health) {
  double speed = 0;
  for (const auto& [id, node] : survey.nodes) {
    if (!node.report || node.report->copying_for <= Duration{}) continue;
    health.copied_bytes += node.report->copied_bytes;
    speed += static_cast<double>(node.report->copied_bytes) / node.report->copying_for.seconds();
  }
  const auto is_stuck = [](const GroupCondition& group) { return group.position && !group.position->obstacle.empty(); };
  if (speed >= 1 && health.bytes_to_copy > 0 && std::ranges::none_of(groups, is_stuck)) {
    health.eta = seconds(static_cast<int64_t>(std::min(static_cast<double>(health.bytes_to_copy) / speed, 1e9)) + 1);
  }
}

// A single node has no controller, and splits and moves its groups by itself.
bool single_node_has_work(const Survey& survey, const std::vector<GroupCondition>& groups) {
  control::Load load;
  for (const ShardReport* shard : survey.shard_reports()) {
    load.shards.push_back({shard->place, shard->total_bytes, shard->free_bytes(), shard->problem.empty()});
  }
  const auto is_splitting = [](const GroupCondition& group) { return group.leader && !group.stable; };
  if (std::ranges::any_of(groups, is_splitting) || plan_splits(survey, groups)) return true;
  for (const GroupCondition& group : groups) {
    load.group_bytes.push_back(group.bytes);
    load.narrow_bytes.push_back(group.usage.narrow_bytes);
  }
  return control::next_move(survey.map, load).value_or(std::nullopt).has_value();
}

// The planner knows nothing of a width that is only in the volume catalog.
bool map_lacks_widths(const Survey& survey) {
  return std::ranges::any_of(survey.nodes, [&](const auto& node) {
    return node.second.report && node.second.report->widths_epoch > survey.map.epoch;
  });
}

// Nobody may be told to delete data of which an absent device could have an intact copy.
void qualify_cures_of_losses(const std::vector<GroupCondition>& groups, Health& health) {
  const auto lacks_one = [](const GroupCondition& group) {
    return std::ranges::any_of(group.replicas, &ReplicaCondition::absent);
  };
  if (std::ranges::none_of(groups, lacks_one)) return;
  for (Problem& problem : health.problems) {
    if (problem.code == health_code::kObjectsLost || problem.code == health_code::kFilesLost ||
        problem.code == health_code::kCorruption)
      problem.cure.insert(0, "first bring back the nodes and devices listed here, which may have intact copies, then ");
  }
}

}  // namespace

Health health_of(const Survey& survey) {
  const std::vector<GroupCondition> groups = assess(survey);
  const Plan next = plan(survey, groups);
  Health health{.is_cluster = survey.map.is_cluster(),
                .is_redundant = survey.map.is_cluster() || survey.map.redundant_groups() > 0,
                .epoch = survey.map.epoch,
                .replicas = survey.map.replicas_of(control::kDefaultPool),
                .rebuild_rate = survey.map.rebuild_rate,
                .groups = survey.map.group_count(),
                .groups_without_place = static_cast<uint32_t>(next.without_place.size()),
                .stalled_moves = next.stalled_moves,
                .pools = summarise_pools(survey, groups),
                .advice = advice_for_working_devices(survey),
                .nodes = summarise_nodes(survey, groups)};
  health.formats = formats_of(survey);
  health.healthy = std::ranges::all_of(groups, [&](const GroupCondition& group) {
    return group.whole_replicas() >= group.wanted &&
           std::ranges::all_of(group.replicas, [](auto& replica) { return replica.leaving || replica.is_whole(); });
  });
  count_groups(survey.map, groups, next.without_place, health);
  explain_sets(survey, groups, next.without_place, health);
  estimate_rebuild(survey, groups, health);
  const Outlook outlook = outlook_of(survey, groups);
  explain_groups(survey, groups, outlook, health);
  explain_nodes(survey, outlook, health);
  explain_maintenance(survey, groups, health);
  const bool etcd_down = !survey.etcd.problem.empty();
  if (etcd_down) {
    health.problems.emplace_back(health_code::kEtcdUnavailable, "etcd is unavailable: " + survey.etcd.problem,
                                 survey.etcd.failed_for,
                                 "I/O does not need it, but no node can join or leave, and nothing is rebuilt",
                                 "start the nodes that run it (cairn node list); if its data is lost: cairn cluster "
                                 "restore; if those nodes are lost: cairn cluster recover");
  }
  explain_links(survey, health);
  explain_alarms(survey, health);
  const bool audits = explain_dropped_copies(survey, health);
  count_dropped_copies(survey, health);
  qualify_cures_of_losses(groups, health);
  // A slow node may stay demoted for good.
  const bool has_slow = std::ranges::any_of(health.problems, [](const Problem& one) {
    return one.code == health_code::kNodeSlow || one.code == health_code::kDeviceSlow;
  });
  const auto is_stable = [&](const GroupCondition& group) {
    const ReplicaCondition& preferred = group.replicas.front();
    return group.stable && (has_slow || preferred.in_maintenance || group.leader == preferred.node) &&
           std::ranges::none_of(group.replicas, &ReplicaCondition::leaving);
  };
  // A node that has just joined is suspect until its first response, and replicas move to it after that.
  const bool has_suspect = std::ranges::count(health.nodes, NodeState::suspect, &NodeSummary::state) > 0;
  const bool at_rest = !has_suspect && std::ranges::all_of(groups, is_stable) && !next.map;
  const bool idle = health.is_cluster ? at_rest && (etcd_down || etcd_matches(survey.map, survey.etcd.members))
                                      : (!health.is_redundant || at_rest) && !single_node_has_work(survey, groups);
  // Between two steps of a move, all replicas are in sync. Without etcd, the move stays there.
  if (health.is_cluster && has_voters_to_spread(survey, groups, next.without_place, idle)) health.healthy = false;
  // Without etcd the controller does nothing, so there is nothing to wait for. But one slow response is no outage.
  const bool etcd_stays_down = etcd_down && survey.etcd.failed_for >= seconds(10);
  health.settled = health.healthy && !audits && (etcd_stays_down || (idle && !map_lacks_widths(survey)));
  return health;
}

}  // namespace cairn::cluster
