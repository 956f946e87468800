#include "cluster/health.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>
#include <utility>

#include "base/units.h"
#include "cluster/advice.h"
#include "cluster/links/link_problems.h"
#include "cluster/planner/feasibility.h"
#include "cluster/planner/places.h"
#include "cluster/planner/planner.h"
#include "cluster/planner/split_planner.h"
#include "cluster/recovery/divergence.h"
#include "cluster/recovery/recovery_plan.h"
#include "cluster/sets/set_problems.h"
#include "control/balance.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

// Far below the 15 minutes at which S3 signatures fail, far above a ping's error.
constexpr Duration kClockTolerance = seconds(5);
constexpr Duration kSignatureTolerance = seconds(900);
constexpr Duration kUsualElectionTime = seconds(3);

std::string count_of(size_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

std::vector<NodeSummary> summarise_nodes(const Survey& survey, const std::vector<GroupCondition>& groups) {
  std::vector<NodeSummary> nodes;
  std::map<Id128, size_t> position;
  for (const control::NodeEntry& entry : survey.map.nodes) {
    const NodeObservation& seen = survey.nodes.at(entry.id);
    position[entry.id] = nodes.size();
    NodeSummary& node = nodes.emplace_back(entry, seen.state, seen.silent_for, entry.id == survey.etcd.controller);
    if (!seen.report) continue;
    node.demoted = seen.report->demoted;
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

void count_groups(const std::vector<GroupCondition>& groups, Health& health) {
  for (const GroupCondition& group : groups) {
    if (!group.leader) {
      ++health.unavailable_groups;
      continue;
    }
    if (group.is_degraded()) ++health.degraded_groups;
    if (group.position) continue;
    size_t copies = 0;
    const size_t moves = is_misplaced(group) ? std::max(group.unplaced, 1U) : 0;
    for (const ReplicaCondition& replica : group.replicas) {
      if (!replica.absent && !replica.is_whole() && !replica.leaving) ++copies;
    }
    if (copies + moves > 0) ++health.copying_groups;
    health.bytes_to_copy += std::max(copies, moves) * group.bytes;
  }
}

void estimate_rebuild(const Survey& survey, Health& health) {
  double speed = 0;
  for (const auto& [id, node] : survey.nodes) {
    if (!node.report || node.report->copying_for <= Duration{}) continue;
    health.copied_bytes += node.report->copied_bytes;
    speed += static_cast<double>(node.report->copied_bytes) / node.report->copying_for.seconds();
  }
  if (speed >= 1 && health.bytes_to_copy > 0) {
    health.eta = seconds(static_cast<int64_t>(std::min(static_cast<double>(health.bytes_to_copy) / speed, 1e9)) + 1);
  }
}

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
      health.problems.emplace_back("node_unlabelled",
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
    health.problems.emplace_back("no_place", std::move(shortage.what), Duration{},
                                 "its groups have too few replicas, or have them in the wrong places",
                                 std::move(shortage.cure));
  }
  return unmet;
}

// A single node has no controller, and splits and moves its groups by itself.
bool single_node_has_work(const Survey& survey, const std::vector<GroupCondition>& groups) {
  control::Load load;
  for (const auto& [id, node] : survey.nodes) {
    if (!node.report) continue;
    for (const ShardReport& shard : node.report->shards) {
      load.shards.push_back({shard.place, shard.total_bytes, shard.free_bytes(), shard.problem.empty()});
    }
  }
  const auto is_splitting = [](const GroupCondition& group) { return group.leader && !group.stable; };
  if (std::ranges::any_of(groups, is_splitting) || plan_splits(survey, groups)) return true;
  for (const GroupCondition& group : groups) load.group_bytes.push_back(group.bytes);
  return control::next_move(survey.map, load).value_or(std::nullopt).has_value();
}

// It may have just lost its leader, and enough replicas are left.
bool may_be_electing(const GroupCondition& group) {
  const auto absent = static_cast<size_t>(std::ranges::count(group.replicas, true, &ReplicaCondition::absent));
  return 2 * absent < group.replicas.size() &&
         std::ranges::all_of(group.replicas, [&](auto& replica) { return replica.absent_for < kUsualElectionTime; });
}

bool may_etcd_be_electing(const Survey& survey) {
  const auto works = [&](const control::NodeEntry& node) { return node.runs_etcd && survey.is_up(node.id); };
  const auto members = std::ranges::count(survey.map.nodes, true, &control::NodeEntry::runs_etcd);
  return survey.etcd.failed_for < kUsualElectionTime && 2 * std::ranges::count_if(survey.map.nodes, works) > members;
}

// What will not get better by waiting.
struct Outlook {
  std::set<engine::GroupId> stuck{};  // they have no leader, and are not electing one
  bool needs_recovery = false;        // a node can't be removed the usual way
  bool outage = false;
};

Outlook outlook_of(const Survey& survey, const std::vector<GroupCondition>& groups) {
  Outlook outlook{.outage = is_outage(survey, groups)};
  std::set<engine::GroupId> electing;
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    if (!groups[id.value].leader && !groups[id.value].position)
      (may_be_electing(groups[id.value]) ? electing : outlook.stuck).insert(id);
  }
  // The absence of a node that responds to pings and sends no report has no duration, so the others' logs must tell.
  if (!electing.empty() && survey.map.is_cluster()) {
    if (const Result<RecoveryPlan> recovery = plan_recovery(survey, {.groups = electing})) {
      for (const GroupRecovery& restart : recovery->groups) outlook.stuck.insert(restart.group);
    } else {
      outlook.stuck.merge(electing);
    }
  }
  outlook.needs_recovery =
      (!survey.etcd.problem.empty() && !may_etcd_be_electing(survey)) ||
      std::ranges::any_of(outlook.stuck, [&](engine::GroupId id) { return groups[id.value].wanted > 1; });
  return outlook;
}

void explain_groups(const Survey& survey, const std::vector<GroupCondition>& groups, const Outlook& outlook,
                    Health& health) {
  const control::Topology topology(survey.map);
  uint32_t wanted = 0;  // by the degraded groups, at most
  uint32_t wanted_nodes = 0;
  // Without the positions of coded pools.
  uint32_t degraded = 0;
  uint32_t unavailable = 0;
  bool lacks_quorum = false;
  bool lacks_replicas = false;  // for a quorum
  std::set<std::string> needed;
  Duration unavailable_for{};
  Duration degraded_for{};
  size_t fewest = SIZE_MAX;
  bool absences = false;
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const GroupCondition& group = groups[id.value];
    if (group.position) continue;
    unavailable += group.leader ? 0 : 1;
    lacks_quorum |= !group.leader && survey.map.groups[id.value].replicated();
    const auto absent = static_cast<size_t>(std::ranges::count(group.replicas, true, &ReplicaCondition::absent));
    lacks_replicas |= !group.leader && 2 * absent >= group.replicas.size();
    if (group.is_degraded()) {
      ++degraded;
      if (survey.map.rule_of(id).domain != control::FailureDomain::device)
        wanted_nodes = std::max(wanted_nodes, group.wanted);
      fewest = std::min(fewest, group.whole_replicas());
      wanted = std::max(wanted, group.wanted);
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
    health.problems.emplace_back("groups_unavailable",
                                 fmt::format("{} of {} groups are unavailable", unavailable, health.groups),
                                 unavailable_for, "reads and writes of their data fail", "see cairn status");
  } else if (unavailable > 0) {
    health.problems.emplace_back(
        "groups_unavailable", fmt::format("{} of {} groups have no quorum", unavailable, health.groups),
        unavailable_for, "reads and writes of their data fail",
        needed.empty() ? "wait for the election; if this persists, check the network between the nodes"
        : !health.is_cluster && !lacks_replicas ? "wait for the election; if this lasts a minute, reattach the devices "
                                                  "listed here, or: cairn cluster recover"
        : !health.is_cluster
            ? "reattach the devices listed here; if they are lost: cairn cluster recover"
            : fmt::format("bring back these nodes or their devices: {}; if they are lost: cairn cluster recover",
                          fmt::join(needed, ", ")));
  }
  if (outlook.outage) {
    health.problems.emplace_back(
        "rebuild_paused", "rebuilding is paused because too many nodes are down", Duration{},
        "missing replicas are not replaced",
        fmt::format("bring the nodes back; if they are lost: {}",
                    outlook.needs_recovery ? "cairn cluster recover" : "cairn node remove NODE --dead"));
  }
  const auto staying = static_cast<size_t>(std::ranges::count(survey.map.nodes, false, &control::NodeEntry::removing));
  if (degraded > 0) {
    const std::string cure =
        staying < wanted_nodes ? fmt::format("add {}: cairn cluster token", count_of(wanted_nodes - staying, "node"))
        : absences             ? "repair the nodes and devices listed here"
        : health.groups_without_place > 0 ? "make room for the missing replicas"
                                          : "wait while the replicas catch up: cairn health --wait 1h";
    health.problems.emplace_back(
        "groups_degraded",
        fmt::format("{} of {} groups have fewer than {} replicas in sync", degraded, health.groups, wanted),
        degraded_for,
        fewest <= 1                 ? "some data has a single copy: one more failure loses it"
        : 2 * (fewest - 1) > wanted ? "they survive fewer failures"
                                    : "one more failure can stop their I/O",
        cure);
  }
  const bool rule_unmet = explain_pools(survey, topology, health);
  if (health.groups_without_place > 0 && staying >= wanted_nodes && !rule_unmet) {
    health.problems.emplace_back(
        "no_place",
        fmt::format("no {} has room for a replica of {}", health.is_cluster ? "node" : "device",
                    count_of(health.groups_without_place, "group")),
        Duration{}, "rebuilding and draining are blocked",
        staying < survey.map.replicas &&
                survey.map.rule_of(control::kDefaultPool).domain != control::FailureDomain::device
            ? fmt::format("add {}: cairn cluster token", count_of(survey.map.replicas - staying, "node"))
            : "add a node or a device, or delete data");
  }
}

std::string cure_of_failed(const ShardReport& shard, const control::NodeEntry& node, bool is_redundant) {
  const std::string device = shard.place.device.to_string().substr(0, 8);
  const std::string replace =
      is_redundant ? fmt::format("cairn device add PATH --node {}, then cairn device remove {}", node.name, device)
                   : fmt::format("cairn device remove {} --lost, which discards its data", device);
  if (!shard.hangs) return "reattach or repair it, and restart that node if it stays unused; if it is lost: " + replace;
  return "reset it, and it is used again; if it is lost, detach it so that its requests fail: " + replace;
}

void explain_devices(const Survey& survey, const control::NodeEntry& node, Health& health) {
  std::set<Id128> failed;
  std::set<Id128> slow;
  uint64_t damaged = 0;
  const ShardReport* fullest = nullptr;
  for (const ShardReport& shard : survey.nodes.at(node.id).report->shards) {
    damaged += shard.damaged_pages;
    const bool is_short = shard.problem.empty() && shard.free_bytes() < shard.total_bytes / 20;
    if (is_short && (fullest == nullptr || shard.free_bytes() < fullest->free_bytes())) fullest = &shard;
    const std::string device = shard.place.device.to_string().substr(0, 8);
    if (shard.problem.empty() && shard.slow_latency > Duration{} && !is_found_slow(survey, node.id) &&
        slow.insert(shard.place.device).second) {
      health.problems.emplace_back(
          "device_slow",
          fmt::format("device {} of node {} is slow: a request takes {} ms", device, node.name,
                      shard.slow_latency.ms()),
          Duration{}, "it may be failing; its node leads no group that another node can lead",
          fmt::format(
              "replace it: cairn device add PATH --node {0}, then cairn device drain {1}, then cairn device remove {1}",
              node.name, device));
    }
    if (shard.problem.empty() || !failed.insert(shard.place.device).second) continue;
    health.problems.emplace_back(
        "device_failed", fmt::format("device {} of node {} has failed: {}", device, node.name, shard.problem),
        shard.failed_for, "its replicas are offline", cure_of_failed(shard, node, health.is_redundant));
  }
  for (const ReplicaReport& replica : survey.nodes.at(node.id).report->replicas) {
    if (replica.problem.empty() || !failed.empty()) continue;
    health.problems.emplace_back(
        "replica_failed", fmt::format("group {} has failed on node {}: {}", replica.group, node.name, replica.problem),
        replica.failed_for, "that replica is offline",
        fmt::format("restart that node; if its device is full: cairn device add PATH --node {}", node.name));
    break;
  }
  if (damaged > 0) {
    health.healthy = false;
    health.problems.emplace_back(
        "corruption", fmt::format("node {} has {}", node.name, count_of(damaged, "corrupt page")), Duration{},
        health.is_redundant ? "that data has one copy fewer until it is repaired" : "reads of that data fail",
        fmt::format("cairn check scrub --node {}; overwrite or delete what has no intact copy: cairn check lost",
                    node.name));
  }
  if (fullest != nullptr) {
    const bool refuses = fullest->free_bytes() < engine::kChunkBytes;
    health.healthy = health.healthy && !refuses;
    health.problems.emplace_back(
        "nearly_full",
        fmt::format("device {} of node {} is {}", fullest->place.device.to_string().substr(0, 8), node.name,
                    refuses ? "full" : "nearly full"),
        Duration{}, refuses ? "writes are refused" : "writes will be refused",
        fmt::format("delete data, or add a device: cairn device add PATH --node {}", node.name));
  }
  if (const std::string& directory = survey.nodes.at(node.id).report->full_directory; !directory.empty()) {
    health.problems.emplace_back(
        "data_directory_full",
        fmt::format("the file system of the data directory {} on node {} is nearly full", directory, node.name),
        Duration{}, "when it is full, that node's replicas and its etcd member stop", "free space on that file system");
  }
}

std::string cure_of_silent(const Survey& survey, const NodeSummary& node, const Outlook& outlook) {
  if (node.silent_for > seconds(2) && is_known_to_run(survey, node.entry.id))
    return "it runs: repair the network to it, or restart it if it hangs";
  // Without silence it responds to pings, and sends no report.
  const char* first = node.silent_for == Duration{} ? "restart it if it hangs," : "start it";
  const std::string if_lost =
      outlook.needs_recovery ? "cluster recover" : fmt::format("node remove {} --dead", node.entry.name);
  return fmt::format(
      "{} or repair its network; if only its disks are left, start a node from them: cairnd --data "
      "EMPTY_DIRECTORY --set device.path=DISKS; if it is lost: cairn {}",
      first, if_lost);
}

// Whether one of the node's groups could get its replica on another node.
bool has_spare_node(const Survey& survey, const NodeSummary& node) {
  return std::ranges::any_of(survey.map.groups, [&](const control::GroupEntry& group) {
    std::set<Id128> holders;
    for (const auto& replica : group.replicas) holders.insert(survey.map.locate(replica)->node);
    const bool is_redundant = group.replicas.size() > 1 || survey.map.code_of(group.pool);
    const bool may_share_node = survey.map.rule_of(group.pool).domain == control::FailureDomain::device;
    return is_redundant && holders.contains(node.entry.id) &&
           (may_share_node || holders.size() < survey.map.nodes.size());
  });
}

std::string danger_of_silent(const Survey& survey, const NodeSummary& node, const Outlook& outlook) {
  if (node.replicas == 0) return "none: it holds no replicas";
  size_t replicated = node.replicas;
  std::set<std::string> pools;
  for (const control::GroupEntry& group : survey.map.groups) {
    if (group.replicas.size() > 1 || survey.map.code_of(group.pool) ||
        std::ranges::count(node.devices, group.replicas.front().device) == 0)
      continue;
    pools.emplace(control::name_of(survey.map, group.pool));
    --replicated;
  }
  std::vector<std::string> dangers;
  if (replicated > 0) dangers.push_back("one replica is missing in " + count_of(replicated, "group"));
  if (replicated > 0 && !outlook.outage && !outlook.needs_recovery) {
    dangers.push_back(has_spare_node(survey, node)
                          ? fmt::format("after {} it is rebuilt on another node, if one has room",
                                        format_duration(survey.rebuild_after))
                          : "no other node can take it over until you add one");
  }
  if (!pools.empty()) {
    dangers.push_back(fmt::format(
        "the node has the only copy of some data in '{}', which can't be rebuilt, and which its removal discards",
        fmt::join(pools, "', '")));
  }
  return fmt::to_string(fmt::join(dangers, "; "));
}

void explain_nodes(const Survey& survey, const Outlook& outlook, Health& health) {
  for (const NodeSummary& node : health.nodes) {
    const std::string& name = node.entry.name;
    if (node.state != NodeState::up) {
      health.problems.emplace_back("node_down", fmt::format("node {} at {} does not respond", name, node.entry.address),
                                   node.silent_for, danger_of_silent(survey, node, outlook),
                                   cure_of_silent(survey, node, outlook));
      continue;
    }
    if (const std::string& why = survey.nodes.at(node.entry.id).report->not_serving; !why.empty()) {
      health.healthy = false;
      health.problems.emplace_back("node_not_serving", fmt::format("node {} serves no requests: {}", name, why),
                                   Duration{}, "its clients fail, and its /readyz responds with 503",
                                   "repair the nodes, devices and links listed here");
    }
    explain_devices(survey, node.entry, health);
    if (survey.nodes.at(node.entry.id).report->etcd_failing) {
      health.problems.emplace_back(
          "etcd_member_failing", fmt::format("the etcd member of node {} has exited or hangs", name), Duration{},
          "etcd tolerates one failure fewer",
          "if this persists, see etcd/etcd.log in its data directory, and check that the nodes reach each other's etcd "
          "ports; if its data is corrupt, stop the node, delete that etcd directory, and start the node");
    }
    if (const NodeReport& report = *survey.nodes.at(node.entry.id).report; !report.volume_problem.empty()) {
      health.healthy = health.healthy && !report.volumes_pending;
      health.problems.emplace_back(
          "volumes_not_served", fmt::format("node {} serves no volumes: {}", name, report.volume_problem), Duration{},
          "NVMe and iSCSI hosts must use other nodes",
          report.volumes_pending ? "wait; if this persists, see the node's log" : "see cairn gateway list");
    }
    const Duration offset = survey.nodes.at(node.entry.id).clock_offset;
    if (std::abs(offset.ns) <= kClockTolerance.ns) continue;
    health.healthy = health.healthy && std::abs(offset.ns) < kSignatureTolerance.ns;
    health.problems.emplace_back(
        "clock_skew",
        fmt::format("the clock of node {} is {} {} this node's", name,
                    format_duration(nanoseconds(std::abs(offset.ns))), offset.ns > 0 ? "ahead of" : "behind"),
        Duration{},
        "the nodes use the time that a quorum confirms; with more wrong clocks, S3 refuses signatures and data can "
        "expire early",
        "run NTP on all nodes");
  }
}

void explain_alarms(const Survey& survey, Health& health) {
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (!survey.is_up(node.id)) continue;
    for (const Alarm& alarm : survey.nodes.at(node.id).report->alarms) {
      health.problems.emplace_back(alarm.code, fmt::format("node {}: {}", node.name, alarm.what), alarm.since,
                                   alarm.danger,
                                   alarm.code == kDivergenceAlarm ? divergence_cure(survey, node.id) : alarm.cure);
      health.healthy = health.healthy && !alarm.unhealthy;
    }
  }
}

// Nobody may be told to delete data of which an absent device could have an intact copy.
void qualify_cures_of_losses(const std::vector<GroupCondition>& groups, Health& health) {
  const auto lacks_one = [](const GroupCondition& group) {
    return std::ranges::any_of(group.replicas, &ReplicaCondition::absent);
  };
  if (std::ranges::none_of(groups, lacks_one)) return;
  for (Problem& problem : health.problems) {
    if (problem.code == "objects_lost" || problem.code == "corruption")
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
                .groups_without_place = next.without_place,
                .stalled_moves = next.stalled_moves,
                .pools = summarise_pools(survey, groups),
                .advice = protection_advice(survey.map, survey.bucket_indexes),
                .nodes = summarise_nodes(survey, groups)};
  health.formats = formats_of(survey);
  health.healthy = std::ranges::all_of(groups, [&](const GroupCondition& group) {
    return group.whole_replicas() >= group.wanted &&
           std::ranges::all_of(group.replicas, [](auto& replica) { return replica.leaving || replica.is_whole(); });
  });
  count_groups(groups, health);
  explain_sets(survey, groups, health);
  estimate_rebuild(survey, health);
  const Outlook outlook = outlook_of(survey, groups);
  explain_groups(survey, groups, outlook, health);
  explain_nodes(survey, outlook, health);
  const bool etcd_down = !survey.etcd.problem.empty();
  if (etcd_down) {
    health.problems.emplace_back("etcd_unavailable", "etcd is unavailable: " + survey.etcd.problem,
                                 survey.etcd.failed_for,
                                 "I/O does not need it, but no node can join or leave, and nothing is rebuilt",
                                 "start the nodes that run it (cairn node list); if its data is lost: cairn cluster "
                                 "restore; if those nodes are lost: cairn cluster recover");
  }
  explain_links(survey, health);
  explain_alarms(survey, health);
  qualify_cures_of_losses(groups, health);
  // A slow node may stay demoted for good.
  const bool has_slow =
      std::ranges::any_of(health.problems, [](const Problem& one) { return one.code.ends_with("_slow"); });
  const bool at_rest = std::ranges::all_of(groups, [&](const GroupCondition& group) {
    return group.stable && (has_slow || group.leader == group.replicas.front().node) &&
           std::ranges::none_of(group.replicas, &ReplicaCondition::leaving);
  });
  // Without etcd the controller does nothing, so there is nothing to wait for. But one slow response is no outage.
  const bool etcd_stays_down = etcd_down && survey.etcd.failed_for >= seconds(10);
  const bool idle =
      survey.map.is_cluster()
          ? etcd_stays_down || (at_rest && !next.map && (etcd_down || etcd_matches(survey.map, survey.etcd.members)))
          : (!health.is_redundant || (at_rest && !next.map)) && !single_node_has_work(survey, groups);
  health.settled = health.healthy && idle;
  return health;
}

}  // namespace cairn::cluster
