// Which replica of each group should lead it. Leaders do the reads and most of the work of a write, so each node of a
// pool is to lead an equal part of the pool's hash range. Groups with narrow volumes are left to load_planner.h.
#pragma once

#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

// Reorders the replicas in `map`, and gives the changed groups the epoch after the survey's. It does nothing while
// replicas come and go, since that work would be done twice.
void plan_leaders(const Survey& survey, const std::vector<GroupCondition>& groups, control::ClusterMap& map);

}  // namespace cairn::cluster
