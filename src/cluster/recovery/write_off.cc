#include "cluster/recovery/write_off.h"

#include <fmt/core.h>

#include <algorithm>
#include <vector>

#include "cluster/planner/drop_check.h"
#include "cluster/sets/set_planner.h"

namespace cairn::cluster {

std::optional<control::ClusterMap> plan_write_off(const Survey& survey, const std::set<Id128>& owners, bool lost) {
  const std::vector<GroupCondition> groups = assess(survey);
  control::ClusterMap map = survey.map;
  for (size_t number = 0; number < groups.size(); ++number) {
    const GroupCondition& group = groups[number];
    if (group.position || !group.stable) continue;
    for (const ReplicaCondition& replica : group.replicas) {
      if (replica.leaving || !replica.is_absent_on(owners)) continue;
      if (!may_drop_replica(group, replica, lost ? DropGrounds::loss_named : DropGrounds::ordered)) continue;
      map.groups[number].leaving.push_back(replica.member);
      if (replica.diverged) map.groups[number].discarded.push_back(replica.member);
      map.groups[number].epoch = map.epoch + 1;
    }
  }
  write_off_positions(survey, groups, owners, map);
  if (map == survey.map) return std::nullopt;
  ++map.epoch;
  return map;
}

Result<void> check_written_off(const Survey& survey, const std::set<Id128>& owners) {
  const auto left = std::ranges::count_if(assess(survey), [&](const GroupCondition& group) {
    return group.leader && std::ranges::any_of(group.replicas, [&](const ReplicaCondition& replica) {
             return replica.is_absent_on(owners) && (group.position || !replica.leaving);
           });
  });
  if (left == 0) return {};
  return Error(
      Errc::busy,
      fmt::format(
          "{} groups can't give up their absent replicas or fragments yet; see cairn health, and repeat the removal",
          left));
}

Result<void> check_quorums(const Survey& survey, const std::set<Id128>& owners) {
  const auto is_there = [&](const ReplicaCondition& replica) { return replica.is_absent_on(owners); };
  const auto stuck = std::ranges::count_if(assess(survey), [&](const GroupCondition& group) {
    if (group.leader || group.position || std::ranges::none_of(group.replicas, is_there)) return false;
    size_t members = 0;
    size_t absent = 0;
    for (const ReplicaCondition& replica : group.replicas) {
      if (replica.leaving) continue;
      ++members;
      if (replica.absent && survey.nodes.at(replica.node).state != NodeState::suspect) ++absent;
    }
    return members > 1 && 2 * absent >= members;
  });
  if (stuck == 0) return {};
  return Error(Errc::unavailable,
               fmt::format("{} groups have no quorum, so they can't drop a replica. Bring back the nodes and devices "
                           "that cairn health lists; if they are lost: cairn cluster recover, then repeat the removal",
                           stuck));
}

}  // namespace cairn::cluster
