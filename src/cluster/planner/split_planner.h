// The splits of a cluster's groups. They come before moves, so that the balancer works with groups of their final size.
#pragma once

#include <optional>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

// The next map. None: no group is to be split now. Repairs come first, so while a replica is absent or being
// rebuilt, only groups with narrow volumes are split.
std::optional<control::ClusterMap> plan_splits(const Survey& survey, const std::vector<GroupCondition>& groups);

}  // namespace cairn::cluster
