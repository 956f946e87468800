// Where a group that holds narrow volumes is split. splits.h decides when.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "control/splits.h"

namespace cairn::control {

// In the middle, but between two windows where narrow volumes may be concerned.
Cut middle_cut(const ClusterMap& map, engine::GroupId group, const GroupUsage& usage);

// The next cuts toward the pending widths: first at a window's two ends, then within it.
std::map<engine::GroupId, Cut> cuts_for_widths(const ClusterMap& map);

// Halves the group's bytes, or is a step toward that. None: its range is too narrow.
std::optional<Cut> cut_by_bytes(const ClusterMap& map, engine::GroupId group, uint64_t bytes, const GroupUsage& usage);

// Between two windows. None: no such cut leaves `least_load` of narrow volumes on both sides.
std::optional<Cut> cut_by_load(const ClusterMap& map, engine::GroupId group, const GroupUsage& usage,
                               uint64_t least_load);

}  // namespace cairn::control
