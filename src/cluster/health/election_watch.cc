#include "cluster/health/election_watch.h"

#include <algorithm>
#include <vector>

namespace cairn::cluster {

bool ElectionWatch::should_wait(const Survey& survey) {
  const auto can_elect = [](const GroupCondition& group) {
    return std::ranges::none_of(group.replicas, &ReplicaCondition::diverged) &&
           2 * std::ranges::count_if(group.replicas, &ReplicaCondition::absent) < std::ssize(group.replicas);
  };
  const auto is_awaited = [](const ReplicaCondition& replica) {
    return replica.votes && !replica.in_sync && !replica.absent;
  };
  const std::vector<GroupCondition> groups = assess(survey);
  bool waits = false;
  for (size_t number = 0; number < groups.size(); ++number) {
    const GroupCondition& group = groups[number];
    if (group.leader) {
      waits |= seen_leaderless_.contains(number) && std::ranges::any_of(group.replicas, is_awaited);
      continue;
    }
    if (!survey.map.groups[number].replicated() || !can_elect(group)) return false;
    seen_leaderless_.insert(number);
    waits = true;
  }
  return waits;
}

}  // namespace cairn::cluster
