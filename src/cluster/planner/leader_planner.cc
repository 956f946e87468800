#include "cluster/planner/leader_planner.h"

#include <algorithm>
#include <utility>

namespace cairn::cluster {

void plan_leaders(const Survey& survey, const std::vector<GroupCondition>& groups, control::ClusterMap& map) {
  const auto at_rest = [&](const GroupCondition& group) {
    if (group.position) return true;
    // One that has lost its quorum may stay so for good.
    if (!group.leader) return std::ranges::any_of(group.replicas, &ReplicaCondition::absent);
    return group.stable && group.whole_replicas() == group.replicas.size();
  };
  if (map.groups != survey.map.groups || !std::ranges::all_of(groups, at_rest)) return;
  const control::Topology topology(survey.map);
  // Rounded, because equal ranges differ by one hash.
  const auto weight_of = [&](engine::GroupId group) { return (survey.map.range_of(group).size() + 128) / 256; };
  const auto leader_of = [&](engine::GroupId group) { return topology.node_of(groups[group.value].replicas[0].slot); };
  // The count over all pools decides where a pool's own weights tie.
  std::vector<uint64_t> counts(map.nodes.size());
  for (uint32_t group = 0; group < groups.size(); ++group) {
    if (!groups[group].position) ++counts[leader_of(engine::GroupId(group))];
  }
  for (const control::PoolId pool : topology.pools()) {
    std::vector<uint64_t> led(map.nodes.size());
    for (const engine::GroupId group : topology.pool(pool).groups) led[leader_of(group)] += weight_of(group);
    for (const engine::GroupId group : topology.pool(pool).groups) {
      if (!groups[group.value].leader || groups[group.value].position) continue;
      const auto& replicas = groups[group.value].replicas;
      const auto idlest = std::ranges::min_element(replicas, {}, [&](const ReplicaCondition& replica) {
        return std::pair(led[topology.node_of(replica.slot)], counts[topology.node_of(replica.slot)]);
      });
      const uint32_t from = leader_of(group);
      const uint32_t to = topology.node_of(idlest->slot);
      if (std::pair(led[to] + weight_of(group), counts[to] + 1) >= std::pair(led[from], counts[from])) continue;
      led[from] -= weight_of(group);
      led[to] += weight_of(group);
      --counts[from];
      ++counts[to];
      control::GroupEntry& entry = map.groups[group.value];
      const auto at = static_cast<size_t>(idlest - replicas.begin());
      std::swap(entry.replicas.front(), entry.replicas[at]);
      std::swap(entry.members.front(), entry.members[at]);
      entry.epoch = survey.map.epoch + 1;
    }
  }
}

}  // namespace cairn::cluster
