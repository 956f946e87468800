// The windows of a pool (engine/placement_hash.h), and the groups that hold them. A window's width is the number of
// those groups. At width 1 it may share its group with other windows; a wider one has groups of its own.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "control/cluster_map.h"

namespace cairn::control {

// The most that can be asked for. A window that outgrows its groups gets more.
inline constexpr uint32_t kMaxWindowWidth = 256;
inline constexpr uint32_t kHashesPerWindow = 1 << 16;

constexpr engine::Window window_of_hash(uint32_t hash) { return static_cast<engine::Window>(hash / kHashesPerWindow); }
constexpr bool is_within_window(engine::HashRange range) {
  return window_of_hash(range.first) == window_of_hash(range.last);
}

// In hash order, and valid as long as the map is. Empty: the map has no such replicated pool.
std::span<const engine::GroupId> groups_of_window(const ClusterMap& map, PoolId pool, engine::Window window);

// The group and its neighbours in the same gathered window. Empty: it is not part of one.
std::span<const engine::GroupId> gathered_with(const ClusterMap& map, engine::GroupId group);

// The node that is the preferred leader of more than half of the window. None: the window is spread over several.
std::optional<Id128> leading_node(const ClusterMap& map, PoolId pool, engine::Window window);

// The width that the window has, or will have when the planner has made the splits that were asked for.
uint32_t wanted_width(const ClusterMap& map, PoolId pool, engine::Window window);

// Asks the planner for at least `width` groups. It changes nothing if wanted_width() is that high, and never changes
// the epoch. Errors: not_found, invalid_argument, no_space (too many groups).
Result<void> widen_window(ClusterMap& map, PoolId pool, engine::Window window, uint32_t width);

}  // namespace cairn::control
