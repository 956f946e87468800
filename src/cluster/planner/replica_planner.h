// The next step toward a cluster in which every group has the replicas that its pool asks for, spread by capacity.
//
//   add a replica ──▶ it votes and is in sync ──▶ mark the surplus one as leaving ──▶ the group has committed that
//                                                                                      ──▶ take it out of the map
//
// All progress is in the map and in the groups, so any node can take over as controller at any step.
//
// Invariants: a replica is added to a node or failure domain that has one already only to
// replace that one. A member number is never used twice. A replica leaves the map only after its group has committed a
// membership without it. A working replica is given up before its replacement exists only to move it between the shards
// of one device, while all others are in sync and drop_check.h allows it.
#pragma once

#include <cstdint>
#include <set>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

struct ReplicaPlan {
  std::vector<control::GroupEntry> groups;  // those that changed have the epoch after the survey's
  std::set<uint32_t> without_place{};       // groups that need a replica which fits nowhere
  uint32_t stalled_moves = 0;               // those of them with a replica that must leave its device
};

// Leaves out the positions of coded pools, and the groups that a single node moves by itself.
ReplicaPlan plan_replicas(const Survey& survey, const std::vector<GroupCondition>& groups);

}  // namespace cairn::cluster
