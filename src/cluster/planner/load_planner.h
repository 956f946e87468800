// Evens out the measured load that nodes, and the reactors of a node, lead.
//
// It can't oscillate on noise: only a node well above the mean gives, the receiver must end up below the giver by a
// margin, and a bundle stays until its new leader has measured it for a while.
#pragma once

#include <vector>

#include "cluster/planner/volume_moves.h"

namespace cairn::cluster {

// Moves only the pool's `bundles`, but counts the load of all groups.
void plan_load(VolumeMoves& moves, control::PoolId pool, const std::vector<Bundle>& bundles);

}  // namespace cairn::cluster
