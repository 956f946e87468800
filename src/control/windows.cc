#include "control/windows.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>

namespace cairn::control {

std::span<const engine::GroupId> groups_of_window(const ClusterMap& map, PoolId pool, engine::Window window) {
  if (pool.value >= map.pools.size() || map.code_of(pool)) return {};
  const std::vector<engine::GroupId>& groups = map.pools[pool.value].groups;
  const engine::HashRange range = engine::range_of_window(window);
  const auto end_of = [&map](engine::GroupId group) { return map.groups[group.value].range.last; };
  const auto first = std::ranges::lower_bound(groups, range.first, {}, end_of);
  return {first, std::ranges::lower_bound(first, groups.end(), range.last, {}, end_of) + 1};
}

std::span<const engine::GroupId> gathered_with(const ClusterMap& map, engine::GroupId group) {
  const auto is_gathered = [&](engine::GroupId id) { return map.groups[id.value].window_mode == WindowMode::gathered; };
  if (!is_gathered(group)) return {};
  const auto all = groups_of_window(map, map.groups[group.value].pool, window_of_hash(map.range_of(group).first));
  auto first = std::ranges::find(all, group);
  while (first != all.begin() && is_gathered(first[-1])) --first;
  return {first, std::find_if_not(first, all.end(), is_gathered)};
}

std::optional<Id128> leading_node(const ClusterMap& map, PoolId pool, engine::Window window) {
  const engine::HashRange whole = engine::range_of_window(window);
  std::map<Id128, uint64_t> led_hashes;
  for (const engine::GroupId group : groups_of_window(map, pool, window)) {
    if (map.groups[group.value].window_mode == WindowMode::spread) return std::nullopt;
    const auto leader = map.locate(group);
    if (!leader) continue;
    const engine::HashRange range = map.range_of(group);
    uint64_t& led = led_hashes[leader->node];
    led += std::min(range.last, whole.last) - std::max(range.first, whole.first) + 1;
    if (2 * led > whole.size()) return leader->node;
  }
  return std::nullopt;
}

uint32_t wanted_width(const ClusterMap& map, PoolId pool, engine::Window window) {
  const auto width = static_cast<uint32_t>(groups_of_window(map, pool, window).size());
  if (width == 0) return 0;
  const auto& pending = map.pools[pool.value].pending_widths;
  const auto found = pending.find(window);
  return found == pending.end() ? width : std::max(width, found->second);
}

Result<void> widen_window(ClusterMap& map, PoolId pool, engine::Window window, uint32_t width) {
  if (pool.value >= map.pools.size() || map.pools[pool.value].removed)
    return Error(Errc::not_found, "the volume's pool does not exist");
  if (map.code_of(pool)) return Error(Errc::invalid_argument, "an erasure-coded pool can't hold volumes");
  if (width == 0 || width > kMaxWindowWidth)
    return Error(Errc::invalid_argument, fmt::format("the width must be from 1 to {}, or 'all'", kMaxWindowWidth));
  if (width <= wanted_width(map, pool, window)) return {};
  // The other half is kept for groups that grow too large.
  uint64_t groups = map.group_count() + width;
  for (const PoolEntry& entry : map.pools) {
    for (const auto& [other, pending] : entry.pending_widths) groups += pending + 1;
  }
  if (groups > kMaxGroups / 2)
    return Error(Errc::no_space, "the cluster has too many groups for this width: use a width of 1 or 'all'");
  map.pools[pool.value].pending_widths[window] = width;
  return {};
}

}  // namespace cairn::control
