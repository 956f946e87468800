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
    const bool is_removed = !survey.map.pools.empty() && survey.map.pools[entry.pool.value].removed;
    const auto replica = std::ranges::find(groups[group].replicas, member, &ReplicaCondition::member);
    return is_removed || entry.recovered > item.second || replica == groups[group].replicas.end() || replica->in_sync;
  });
}

}  // namespace cairn::cluster
