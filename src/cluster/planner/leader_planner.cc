#include "cluster/planner/leader_planner.h"

#include <algorithm>
#include <utility>

#include "cluster/planner/places.h"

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
  // The other groups make up for a few with narrow volumes. With many, each move for load would set off a chain.
  std::vector<double> narrow_shares(topology.pools().size());
  for (engine::GroupId group; group.value < groups.size(); ++group) {
    if (groups[group.value].is_narrow) narrow_shares[map.groups[group.value].pool.value] += share_of(map, group);
  }
  const auto is_counted = [&](engine::GroupId group) {
    return !groups[group.value].is_narrow || narrow_shares[map.groups[group.value].pool.value] <= 0.25;
  };
  // The count over all pools decides where a pool's own weights tie.
  std::vector<uint64_t> counts(map.nodes.size());
  for (uint32_t group = 0; group < groups.size(); ++group) {
    if (!groups[group].position && is_counted(engine::GroupId(group))) ++counts[leader_of(engine::GroupId(group))];
  }
  for (const control::PoolId pool : topology.pools()) {
    std::vector<uint64_t> led(map.nodes.size());
    for (const engine::GroupId group : topology.pool(pool).groups)
      led[leader_of(group)] += is_counted(group) ? weight_of(group) : 0;
    for (const engine::GroupId group : topology.pool(pool).groups) {
      if (!groups[group.value].leader || groups[group.value].position || groups[group.value].is_narrow) continue;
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
      swap_ranks(entry, 0, static_cast<size_t>(idlest - replicas.begin()));
      entry.epoch = survey.map.epoch + 1;
    }
  }
}

}  // namespace cairn::cluster
