// Places the groups of narrow volumes: it relieves shards that fill faster than the others, keeps each gathered window
// on one leader and one successor, and then evens out load and space. See docs/design/placement.md.
#pragma once

#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

// Adds to the changes that `map` has, and gives the changed groups the epoch after the survey's.
void plan_volumes(const Survey& survey, const std::vector<GroupCondition>& groups, control::ClusterMap& map);

}  // namespace cairn::cluster
