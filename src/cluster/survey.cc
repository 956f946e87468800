#include "cluster/survey.h"
#include "cluster/planner/places.h"
#include "cluster/sets/set_conditions.h"

#include <algorithm>
#include <set>
#include <utility>

namespace cairn::cluster {
namespace {

bool lists(const std::vector<uint32_t>& members, uint32_t member) {
  return std::ranges::find(members, member) != members.end();
}

// The reports, by what the map refers to.
struct ReportIndex {
  ReportIndex(const Survey& survey, const control::Topology& topology)
      : shards(topology.shard_count()), replicas(survey.map.groups.size()) {
    for (uint32_t number = 0; number < survey.map.nodes.size(); ++number) {
      const NodeObservation& node = *nodes.emplace_back(&survey.nodes.at(survey.map.nodes[number].id));
      if (!node.report) continue;
      for (const ShardReport& shard : node.report->shards) {
        if (const auto slot = topology.find(shard.place)) shards[topology.index_of(*slot)] = &shard;
      }
      for (const ReplicaReport& report : node.report->replicas) {
        if (report.group < replicas.size()) replicas[report.group].emplace_back(number, &report);
      }
    }
  }

  const ReplicaReport* replica(uint32_t node, uint32_t group, uint32_t member) const {
    const ReplicaReport* last = nullptr;
    for (const auto& [from, report] : replicas[group]) {
      // Member 0 has not been converted yet, or has failed in an earlier release.
      if (from == node && ((last == nullptr && report->member == 0) || report->member == member)) last = report;
    }
    return last;
  }

  std::vector<const NodeObservation*> nodes;
  std::vector<const ShardReport*> shards;
  std::vector<std::vector<std::pair<uint32_t, const ReplicaReport*>>> replicas;  // by group, with the node's number
};

uint32_t count_unplaced(const control::Topology& topology, engine::GroupId id, const GroupCondition& group) {
  Exclusion taken(topology, id);
  for (const ReplicaCondition& replica : group.replicas) {
    if (!replica.leaving && !replica.misplaced) taken.add_domain_of(replica.slot);
  }
  return group.wanted - std::min(group.wanted, taken.domain_count());
}

// For how long a replica has been unable to take part; none: it can.
std::optional<Duration> absence_of(const NodeObservation& node, const ShardReport* shard,
                                   const ReplicaReport* replica) {
  if (!node.report) return node.silent_for;
  if (shard != nullptr && !shard->problem.empty()) return shard->failed_for;
  if (replica != nullptr && !replica->problem.empty()) return replica->failed_for;
  return std::nullopt;
}

bool is_wiped(const NodeObservation& node, const Id128& device) {
  return node.report && node.report->find_alarm(kWipeAlarm, device) != nullptr;
}

bool has_lost_keys(const NodeObservation& node, const Id128& device) {
  const Alarm* alarm = node.report ? node.report->find_alarm(kMetadataAlarm, device) : nullptr;
  return alarm != nullptr && alarm->lost_keys != Alarm::LostKeys::none;
}

std::optional<uint32_t> shared_disk_of(const control::Topology& topology, const NodeObservation& node,
                                       control::Slot slot) {
  const control::ClusterMap& map = topology.map();
  for (size_t i = 0; node.report && i < node.report->alarms.size(); ++i) {
    const Alarm& alarm = node.report->alarms[i];
    if (alarm.code == kSharedDiskAlarm && alarm.device.contains(map.devices[slot.device].id.to_string().substr(0, 8)))
      return static_cast<uint32_t>(map.devices.size() + i * map.nodes.size() + topology.node_of(slot));
  }
  return std::nullopt;
}

bool has_replacement(const GroupCondition& group, uint32_t member) {
  const auto old = std::ranges::find(group.replicas, member, &ReplicaCondition::member);
  return old != group.replicas.end() &&
         (group.replicas.size() > group.wanted ||
          (group.unplaced > 0 && std::ranges::count(group.replicas, old->node, &ReplicaCondition::node) > 1));
}

GroupCondition assess_group(const control::Topology& topology, const ReportIndex& index, uint32_t number) {
  const control::ClusterMap& map = topology.map();
  const control::GroupEntry& entry = map.groups[number];
  const control::ReplicaRule rule = map.rule_of(engine::GroupId(number));
  GroupCondition group{.wanted = rule.replicas};
  group.replicas.reserve(entry.replicas.size());
  const ReplicaReport* leader = nullptr;
  for (size_t i = 0; i < entry.replicas.size(); ++i) {
    const control::Slot slot = topology.slot_of(entry.replicas[i]);
    const Id128 node_id = map.devices[slot.device].node;
    const NodeObservation& node = *index.nodes[topology.node_of(slot)];
    const uint32_t member = entry.replicated() ? entry.members[i] : 0;
    const bool is_source = i > 0 && !entry.replicated();
    const ReplicaReport* report = is_source ? nullptr : index.replica(topology.node_of(slot), number, member);
    const auto absence = absence_of(node, index.shards[topology.index_of(slot)], report);
    group.replicas.push_back({.place = entry.replicas[i],
                              .slot = slot,
                              .node = node_id,
                              .member = member,
                              .leaving = is_source || entry.is_leaving(member),
                              .misplaced = !topology.allows(entry.pool, slot.device),
                              .absent = absence.has_value(),
                              .absent_for = absence.value_or(Duration{}),
                              .corrupt = report != nullptr && report->corrupt,
                              .wiped = is_wiped(node, entry.replicas[i].device),
                              .lost_keys = has_lost_keys(node, entry.replicas[i].device),
                              .in_maintenance = map.nodes[topology.node_of(slot)].in_maintenance()});
    group.replicas.back().rebuild_suspended = group.replicas.back().in_maintenance && !node.report;
    group.replicas.back().shared_disk = shared_disk_of(topology, node, slot);
    if (report == nullptr || report->member != member) continue;
    group.replicas.back().diverged = !absence && report->log && report->log->diverged;
    group.bytes = std::max(group.bytes, report->bytes);
    // A deposed leader may not know it yet.
    if (!report->leads || (leader != nullptr && leader->term > report->term)) continue;
    leader = report;
    group.leader = node_id;
    group.stable = report->membership_committed && node.report->epoch >= entry.epoch;
  }
  group.unplaced = count_unplaced(topology, engine::GroupId(number), group);
  group.is_moving = entry.replaced != 0 && has_replacement(group, entry.replaced);
  if (leader != nullptr) group.usage = leader->usage;
  group.is_narrow = entry.window_mode != control::WindowMode::none || !group.usage.windows.empty();
  if (leader == nullptr) return group;
  group.earlier_voters = leader->earlier_voters;
  for (ReplicaCondition& replica : group.replicas) {
    replica.votes = lists(leader->voters, replica.member);
    replica.in_sync = !replica.absent && lists(leader->in_sync, replica.member);
  }
  return group;
}

}  // namespace

std::string_view name_of(NodeState state) {
  switch (state) {
    case NodeState::up:
      return "up";
    case NodeState::suspect:
      return "suspect";
    case NodeState::down:
      return "down";
    case NodeState::out:
      return "out";
  }
  return "";
}

std::vector<const ShardReport*> Survey::shard_reports() const {
  std::vector<const ShardReport*> all;
  for (const auto& [id, node] : nodes) {
    if (!node.report) continue;
    for (const ShardReport& shard : node.report->shards) all.push_back(&shard);
  }
  return all;
}

size_t GroupCondition::whole_replicas() const {
  return static_cast<size_t>(std::ranges::count_if(replicas, &ReplicaCondition::is_whole));
}

bool GroupCondition::is_steady() const {
  return stable && !is_moving && replicas.size() <= wanted &&
         std::ranges::all_of(replicas, [](const ReplicaCondition& one) {
           const bool is_damaged = one.corrupt || one.diverged || one.wiped || one.lost_keys;
           return one.votes && !one.leaving && (one.absent || one.in_sync) && !is_damaged;
         });
}

std::vector<GroupCondition> assess(const Survey& survey) {
  const control::Topology topology(survey.map);
  const ReportIndex index(survey, topology);
  std::vector<GroupCondition> groups;
  groups.reserve(survey.map.group_count());
  for (uint32_t group = 0; group < survey.map.group_count(); ++group) {
    groups.push_back(assess_group(topology, index, group));
    for (ReplicaCondition& replica : groups.back().replicas)
      replica.diverged |= survey.diverged.contains({group, replica.member}) ||
                          (!replica.in_sync && lists(survey.map.groups[group].diverged, replica.member));
    // A split is in flight until its child has a leader.
    const control::GroupEntry& entry = survey.map.groups[group];
    if (entry.split_epoch != 0 && !groups.back().leader &&
        survey.map.groups[entry.parent.value].epoch == entry.split_epoch) {
      groups[entry.parent.value].stable = false;
    }
  }
  assess_sets(topology, groups, [&](engine::GroupId group) {
    return index.replica(topology.node_of(groups[group.value].replicas.front().slot), group.value, 0);
  });
  return groups;
}

bool is_outage(const Survey& survey, const std::vector<GroupCondition>& groups) {
  // The return of a node without replicas would save no rebuild, so it does not count.
  std::set<Id128> holders;
  for (const GroupCondition& group : groups) {
    for (const ReplicaCondition& replica : group.replicas) {
      if (replica.absent) holders.insert(replica.node);
    }
  }
  const auto away = static_cast<size_t>(std::ranges::count_if(survey.map.nodes, [&](const control::NodeEntry& node) {
    return !node.removing && !survey.is_up(node.id) && holders.contains(node.id);
  }));
  if (away < 2) return false;
  // A pool with fewer replicas than the default pool is expected to lose its quorum sooner.
  const auto lacks_quorum = [&](const GroupCondition& group) {
    const auto absent = static_cast<size_t>(std::ranges::count_if(group.replicas, &ReplicaCondition::absent));
    return !group.position && group.wanted >= std::min(survey.map.replicas, 3U) && 2 * absent >= group.replicas.size();
  };
  // In a large cluster any two nodes share a group, and their loss must not stop all rebuilding.
  const auto without_quorum = static_cast<size_t>(std::ranges::count_if(groups, lacks_quorum));
  return 3 * away > survey.map.nodes.size() || 100 * without_quorum > groups.size();
}

}  // namespace cairn::cluster
