#include "cluster/survey.h"

#include <algorithm>
#include <utility>

namespace cairn::cluster {
namespace {

bool lists(const std::vector<uint32_t>& members, uint32_t member) {
  return std::ranges::find(members, member) != members.end();
}

// The reports, by what the map refers to.
struct ReportIndex {
  explicit ReportIndex(const Survey& survey) {
    for (const auto& [id, node] : survey.nodes) {
      if (!node.report) continue;
      for (const ShardReport& shard : node.report->shards) shards[{shard.place.device, shard.place.shard}] = &shard;
      for (const ReplicaReport& replica : node.report->replicas) replicas[{id, replica.group}] = &replica;
    }
  }

  const ShardReport* shard(const control::ReplicaEntry& place) const {
    const auto found = shards.find({place.device, place.shard});
    return found == shards.end() ? nullptr : found->second;
  }
  const ReplicaReport* replica(const Id128& node, uint32_t group) const {
    const auto found = replicas.find({node, group});
    return found == replicas.end() ? nullptr : found->second;
  }

  std::map<std::pair<Id128, uint32_t>, const ShardReport*> shards;
  std::map<std::pair<Id128, uint32_t>, const ReplicaReport*> replicas;
};

// For how long a replica has been unable to take part; none: it can.
std::optional<Duration> absence_of(const NodeObservation& node, const ShardReport* shard,
                                   const ReplicaReport* replica) {
  if (!node.report) return node.silent_for;
  if (shard != nullptr && !shard->problem.empty()) return shard->failed_for;
  if (replica != nullptr && !replica->problem.empty()) return replica->failed_for;
  return std::nullopt;
}

GroupCondition assess_group(const Survey& survey, const ReportIndex& index, uint32_t number) {
  const control::GroupEntry& entry = survey.map.groups[number];
  GroupCondition group;
  const ReplicaReport* leader = nullptr;
  for (size_t i = 0; i < entry.replicas.size(); ++i) {
    const Id128 node_id = survey.map.find_device(entry.replicas[i].device)->node;
    const NodeObservation& node = survey.nodes.at(node_id);
    const uint32_t member = entry.replicated() ? entry.members[i] : 0;
    const ReplicaReport* report = index.replica(node_id, number);
    const auto absence = absence_of(node, index.shard(entry.replicas[i]), report);
    group.replicas.push_back({.place = entry.replicas[i],
                              .node = node_id,
                              .member = member,
                              .leaving = entry.is_leaving(member),
                              .absent = absence.has_value(),
                              .absent_for = absence.value_or(Duration{})});
    if (report == nullptr || report->member != member) continue;
    group.bytes = std::max(group.bytes, report->bytes);
    // A deposed leader may not know it yet.
    if (!report->leads || (leader != nullptr && leader->term > report->term)) continue;
    leader = report;
    group.leader = node_id;
    group.stable = report->membership_committed && node.report->epoch >= entry.epoch;
  }
  if (leader == nullptr) return group;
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

size_t GroupCondition::whole_replicas() const {
  return static_cast<size_t>(std::ranges::count_if(replicas, &ReplicaCondition::is_whole));
}

std::vector<GroupCondition> assess(const Survey& survey) {
  const ReportIndex index(survey);
  std::vector<GroupCondition> groups;
  groups.reserve(survey.map.group_count());
  for (uint32_t group = 0; group < survey.map.group_count(); ++group) {
    groups.push_back(assess_group(survey, index, group));
    // A split is in flight until its child has a leader.
    const control::GroupEntry& entry = survey.map.groups[group];
    if (entry.split_epoch != 0 && !groups.back().leader &&
        survey.map.groups[entry.parent.value].epoch == entry.split_epoch) {
      groups[entry.parent.value].stable = false;
    }
  }
  return groups;
}

bool is_outage(const Survey& survey, const std::vector<GroupCondition>& groups) {
  const auto away = static_cast<size_t>(std::ranges::count_if(
      survey.map.nodes, [&](const control::NodeEntry& node) { return !node.removing && !survey.is_up(node.id); }));
  if (away < 2) return false;
  const auto lacks_quorum = [](const GroupCondition& group) {
    return 2 * static_cast<size_t>(std::ranges::count_if(group.replicas, &ReplicaCondition::absent)) >=
           group.replicas.size();
  };
  return 3 * away > survey.map.nodes.size() || std::ranges::any_of(groups, lacks_quorum);
}

}  // namespace cairn::cluster
