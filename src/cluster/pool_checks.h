// What pool_changes.h refuses before it plans anything.
#pragma once

#include <string_view>

#include "cluster/pool_changes.h"

namespace cairn::cluster {

// An empty one is valid.
Result<void> check_label(std::string_view what, std::string_view label);
Result<void> check_rule(const control::ClusterMap& map, const PoolRule& rule, const control::PoolEntry& pool);
// A node without the label of the pool's failure domain would be emptied, which is more likely an oversight than meant.
Result<void> check_labelled(const control::ClusterMap& map, control::PoolId pool);

}  // namespace cairn::cluster
