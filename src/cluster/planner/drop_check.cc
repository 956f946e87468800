#include "cluster/planner/drop_check.h"

#include <algorithm>

#include "cluster/sets/set_conditions.h"
#include "control/sets.h"

namespace cairn::cluster {

bool may_drop_replica(const GroupCondition& group, const ReplicaCondition& replica, DropGrounds grounds) {
  // It may have the only copy of some writes.
  if (replica.diverged && grounds != DropGrounds::loss_named) return false;
  const auto stays = [&](const ReplicaCondition& one) {
    return one.member != replica.member && one.is_whole() && !one.leaving;
  };
  // An unfinished copy has only what it took from the others. A pool with one replica has no standby.
  if (!replica.votes && (grounds == DropGrounds::cancelled || group.wanted == 1))
    return std::ranges::any_of(group.replicas, stays);
  // A page that is corrupt everywhere must not block a move forever, and neither must two wiped devices.
  const bool is_surplus = grounds == DropGrounds::surplus;
  const bool is_named = grounds == DropGrounds::loss_named;
  const bool allows_corrupt = is_named || (is_surplus && replica.corrupt);
  // The drain of a wiped device waits for an absent learner, so the operator must be able to remove that.
  const bool allows_wiped =
      (is_surplus && replica.wiped) || (!replica.votes && (is_named || grounds == DropGrounds::ordered));
  const auto enough_without = [&](bool ReplicaCondition::* defect, bool is_allowed) {
    const auto intact = std::ranges::count_if(group.replicas, [&](const ReplicaCondition& one) {
      return stays(one) && (!(one.*defect) || is_allowed) && (!one.wiped || allows_wiped);
    });
    // A single other copy may have corruption that nothing has found yet.
    return intact >= (grounds == DropGrounds::unreplaced ? 2 : 1);
  };
  return enough_without(&ReplicaCondition::corrupt, allows_corrupt) &&
         enough_without(&ReplicaCondition::lost_keys, is_named);
}

bool may_drop_holder(const control::ClusterMap& map, const std::vector<GroupCondition>& groups,
                     engine::GroupId position, DropGrounds grounds) {
  switch (grounds) {
    case DropGrounds::surplus:
      return groups[position.value].position.value_or(PositionCondition()).rebuilt;
    case DropGrounds::cancelled:
    case DropGrounds::unreplaced:
      return false;
    case DropGrounds::ordered:
      return can_do_without_absent(map, groups, control::set_of(map, position));
    case DropGrounds::loss_named:
      return true;
  }
  return false;
}

}  // namespace cairn::cluster
