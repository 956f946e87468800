// What health says about coded pools.
#pragma once

#include <vector>

#include "cluster/health.h"

namespace cairn::cluster {

// Adds the problems of sets, and what their rebuilds have left to do.
void explain_sets(const Survey& survey, const std::vector<GroupCondition>& groups, Health& health);

}  // namespace cairn::cluster
