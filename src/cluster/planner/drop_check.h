// The check before a replica, or a holder of a position, is taken out of the map. It goes by known defects;
// replica::EraseGate looks for the others before the data is erased.
//
//   grounds      the group must have                        the set must have
//   surplus      another intact replica                     all the position's fragments at its new owner
//   cancelled    another replica in sync                    (never)
//   unreplaced   two other intact replicas                  (never)
//   ordered      another intact replica                     k complete positions
//   loss_named   another replica in sync                    nothing
//
// A replica without a vote counts like any other: it may be a standby that has all data and is only absent or behind.
// A diverged replica needs loss_named. Only a recovery drops more, after losses_of() has named the cost.
#pragma once

#include <cstdint>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

enum class DropGrounds : uint8_t {
  surplus,     // its replacement exists, or the pool's rule needs none
  cancelled,   // it is the unfinished copy of a move
  unreplaced,  // its replacement can only be made afterwards
  ordered,     // the operator has asked to do without it
  loss_named,  // and has accepted the loss that the command has named
};

bool may_drop_replica(const GroupCondition& group, const ReplicaCondition& replica, DropGrounds grounds);
// For the position's source, or its absent owner.
bool may_drop_holder(const control::ClusterMap& map, const std::vector<GroupCondition>& groups,
                     engine::GroupId position, DropGrounds grounds);

}  // namespace cairn::cluster
