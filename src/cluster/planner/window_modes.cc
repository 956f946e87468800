#include "cluster/planner/window_modes.h"

#include <algorithm>
#include <bit>
#include <map>
#include <set>

#include "base/units.h"
#include "control/windows.h"

namespace cairn::cluster {
namespace {

using control::WindowMode;

constexpr uint64_t kBusyGroupsPerNode = 8;
// A window with fewer bytes has probably lost its volumes. Wide data and estimates keep it from reaching zero.
constexpr uint64_t kVacantWindowBytes = 64 * kMiB;

struct WindowLimits {
  uint64_t group_load = 0;
  uint64_t bytes = UINT64_MAX;
  size_t nodes = 0;
};

WindowLimits window_limits(const Survey& survey, const control::Topology& topology, control::PoolId pool,
                           uint64_t group_load) {
  std::set<uint32_t> nodes;
  for (uint32_t device = 0; device < survey.map.devices.size(); ++device) {
    if (topology.allows(pool, device)) nodes.insert(topology.node_of({.device = device}));
  }
  std::set<Id128> reporting;
  uint64_t total_bytes = 0;
  for (const auto& [id, node] : survey.nodes) {
    if (!node.report) continue;
    for (const ShardReport& shard : node.report->shards) {
      const auto slot = topology.find(shard.place);
      if (!slot || !topology.allows(pool, slot->device)) continue;
      total_bytes += shard.total_bytes;
      reporting.insert(id);
    }
  }
  WindowLimits limits{.group_load = group_load, .nodes = nodes.size()};
  // Without spare nodes, each one has all of a window anyway.
  if (nodes.size() > survey.map.replicas_of(pool) && total_bytes > 0) limits.bytes = total_bytes / reporting.size() / 3;
  return limits;
}

// Loads that are not steady yet count as zero.
std::map<engine::Window, control::WindowUsage> usage_by_window(const control::ClusterMap& map, control::PoolId pool,
                                                               const std::vector<GroupCondition>& groups) {
  std::map<engine::Window, control::WindowUsage> windows;
  for (const engine::GroupId id : map.pools[pool.value].groups) {
    if (map.groups[id.value].window_mode != WindowMode::none)
      windows.try_emplace(control::window_of_hash(map.range_of(id).first));
    const control::GroupUsage& usage = groups[id.value].usage;
    for (const control::WindowUsage& part : usage.windows) {
      control::WindowUsage& sum = windows[part.window];
      sum.bytes += part.bytes;
      sum.load += usage.is_steady() ? part.load : 0;
      sum.shared_load += usage.is_steady() ? part.shared_load : 0;
    }
  }
  return windows;
}

bool is_too_busy(const control::WindowUsage& usage, const WindowLimits& limits) {
  return limits.nodes > 1 && usage.load > kBusyGroupsPerNode / 2 * limits.group_load &&
         usage.shared_load > usage.load / 2;
}

// None: it stays as it is. So idle clones stay spread for their next busy hour.
std::optional<WindowMode> wanted_mode(const control::WindowUsage& usage, const WindowLimits& limits, bool is_measured) {
  if (usage.bytes > limits.bytes || is_too_busy(usage, limits)) return WindowMode::spread;
  const bool has_one_host = usage.load > control::kBusyLoad && usage.shared_load < usage.load / 8;
  const bool is_vacant = usage.bytes < kVacantWindowBytes && usage.load < control::kIdleLoad;
  if (is_measured && usage.bytes < limits.bytes / 2 && (has_one_host || is_vacant)) return WindowMode::gathered;
  return std::nullopt;
}

}  // namespace

uint64_t busy_group_load(const Survey& survey, const std::vector<GroupCondition>& groups) {
  // Groups that are not measured yet count as average ones.
  uint64_t total = 0;
  uint64_t known = 0;
  uint64_t all = 0;
  for (const GroupCondition& group : groups) {
    if (group.position) continue;
    ++all;
    known += group.usage.is_known() ? 1 : 0;
    total += group.usage.is_known() ? group.usage.load : 0;
  }
  const uint64_t per_node = total / survey.map.nodes.size() * all / std::max<uint64_t>(known, 1);
  return std::max(control::kBusyLoad, per_node / kBusyGroupsPerNode);
}

std::optional<control::ClusterMap> plan_window_modes(const Survey& survey, const std::vector<GroupCondition>& groups) {
  const control::ClusterMap& map = survey.map;
  if (!map.is_cluster() || std::ranges::none_of(groups, &GroupCondition::is_narrow)) return std::nullopt;
  const control::Topology topology(map);
  const uint64_t group_load = busy_group_load(survey, groups);
  std::optional<control::ClusterMap> next;
  const auto edit = [&]() -> control::ClusterMap& { return next ? *next : next.emplace(map); };
  for (const control::PoolId pool : topology.pools()) {
    const WindowLimits limits = window_limits(survey, topology, pool, group_load);
    for (const auto& [window, usage] : usage_by_window(map, pool, groups)) {
      const auto width = static_cast<uint32_t>(
          std::bit_floor(std::min<uint64_t>(3 * usage.load / (2 * group_load), control::kMaxWindowWidth)));
      // If the map has too many groups, the window stays as it is.
      if (is_too_busy(usage, limits) && width > wanted_width(map, pool, window))
        (void)widen_window(edit(), pool, window, width);
      const std::span<const engine::GroupId> parts = groups_of_window(map, pool, window);
      if (parts.size() < 2 || !std::ranges::all_of(parts, [&](auto id) { return groups[id.value].is_steady(); }))
        continue;
      const auto mode = wanted_mode(
          usage, limits, std::ranges::all_of(parts, [&](auto id) { return groups[id.value].usage.is_steady(); }));
      for (const engine::GroupId id : parts) {
        const WindowMode now = map.groups[id.value].window_mode;
        if (!mode || now == *mode || now == WindowMode::none) continue;
        edit().groups[id.value].window_mode = *mode;
        edit().groups[id.value].epoch = map.epoch + 1;
      }
    }
  }
  if (!next || *next == map) return std::nullopt;
  ++next->epoch;
  return next;
}

}  // namespace cairn::cluster
