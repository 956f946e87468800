#include "cluster/recovery/diverged_replicas.h"

#include <algorithm>
#include <vector>

namespace cairn::cluster {

void DivergedReplicas::update(Survey& survey) {
  if (!seen_.empty()) forget_resolved(survey);
  for (const auto& [id, node] : survey.nodes) {
    if (!node.report) continue;
    for (const ReplicaReport& replica : node.report->replicas) {
      if (!replica.log || !replica.log->diverged) continue;
      const control::GroupEntry* entry = survey.map.find_group(engine::GroupId(replica.group));
      // A survivor's history has been chosen.
      if (entry != nullptr && entry->survivor != replica.member)
        seen_[{replica.group, replica.member}] = entry->recovered;
    }
  }
  for (const auto& [replica, recovered] : seen_) survey.diverged.insert(replica);
}

void DivergedReplicas::forget_resolved(const Survey& survey) {
  const std::vector<GroupCondition> groups = assess(survey);
  std::erase_if(seen_, [&](const auto& item) {
    const auto [group, member] = item.first;
    if (group >= groups.size()) return false;  // Surveys may end out of order.
    const control::GroupEntry& entry = survey.map.groups[group];
    const bool is_removed = survey.map.pools[entry.pool.value].removed;
    const auto replica = std::ranges::find(groups[group].replicas, member, &ReplicaCondition::member);
    return is_removed || entry.recovered > item.second || replica == groups[group].replicas.end() || replica->in_sync;
  });
}

std::optional<control::ClusterMap> record_divergence(const Survey& survey, const std::vector<GroupCondition>& groups) {
  std::optional<control::ClusterMap> next;
  for (size_t group = 0; group < groups.size(); ++group) {
    const control::GroupEntry& entry = survey.map.groups[group];
    std::vector<uint32_t> members;
    for (const ReplicaCondition& replica : groups[group].replicas) {
      if (replica.diverged && replica.member != entry.survivor) members.push_back(replica.member);
    }
    if (survey.map.pools[entry.pool.value].removed) members.clear();
    if (std::ranges::is_permutation(members, entry.diverged)) continue;
    if (!next) ++next.emplace(survey.map).epoch;
    next->groups[group].diverged = std::move(members);
  }
  return next;
}

}  // namespace cairn::cluster
