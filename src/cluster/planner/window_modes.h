// Which windows are too large or too busy for one node. Only the load of several volumes counts as too busy: a single
// volume has one host, which is fastest when one node leads all of it.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

// A group with more load than this is too coarse for balancing.
uint64_t busy_group_load(const Survey& survey, const std::vector<GroupCondition>& groups);

// The next map, in which such windows are wider or spread, and others are gathered again. None: nothing changes.
std::optional<control::ClusterMap> plan_window_modes(const Survey& survey, const std::vector<GroupCondition>& groups);

}  // namespace cairn::cluster
