#include "control/splits.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/units.h"
#include "control/pools.h"
#include "control/sets.h"
#include "control/window_cuts.h"
#include "control/windows.h"

namespace cairn::control {
namespace {

// With fewer, one more on a shard is a large part of its space.
constexpr uint64_t kReplicasPerShard = 4;
// One group is then at most 5 % of what a node leads.
constexpr uint64_t kGroupsPerNode = 20;
// Leaves room for other pools and for groups that grow large.
constexpr uint64_t kMostWantedGroups = kMaxGroups / 2;
// A group is copied as a whole, and the versions of one chunk can't be parted.
constexpr uint64_t kLargestGroupBytes = 128 * kGiB;
constexpr uint64_t kAlwaysSmallBytes = 64 * kMiB;
constexpr uint64_t kNarrowestRange = 1 << 12;
constexpr size_t kSplitsAtOnce = 1024;

struct PoolLimits {
  uint64_t groups = 1;
  uint64_t group_bytes = kLargestGroupBytes;
  uint64_t narrow_group_bytes = kLargestGroupBytes;
  uint64_t urgent_bytes = UINT64_MAX;
  std::set<std::pair<Id128, uint32_t>> full_shards{};  // over 90 %, while the pool as a whole is not
};

std::vector<PoolLimits> limits_of_pools(const ClusterMap& map, const SplitLoad& load) {
  std::set<Id128> leaving;
  for (const NodeEntry& node : map.nodes) {
    if (node.draining || node.removing) leaving.insert(node.id);
  }
  std::map<Id128, const DeviceEntry*> usable;
  for (const DeviceEntry& device : map.devices) {
    if (!device.draining && !leaving.contains(device.node)) usable[device.id] = &device;
  }
  std::vector<PoolLimits> limits(map.pools.size());
  for (size_t number = 0; number < map.pools.size(); ++number) {
    const std::string& wanted_class = map.pools[number].device_class;
    std::set<Id128> nodes;
    uint64_t shards = 0;
    uint64_t total = 0;
    uint64_t free = 0;
    uint64_t smallest = UINT64_MAX;
    for (const SplitLoad::Shard& shard : load.shards) {
      const auto device = usable.find(shard.place.device);
      if (device == usable.end() || shard.total_bytes == 0) continue;
      if (!wanted_class.empty() && device->second->device_class != wanted_class) continue;
      nodes.insert(device->second->node);
      ++shards;
      total += shard.total_bytes;
      free += shard.total_bytes - std::min(shard.total_bytes, shard.used_bytes);
      smallest = std::min(smallest, shard.total_bytes);
      if (shard.used_bytes > shard.total_bytes / 10 * 9)
        limits[number].full_shards.emplace(shard.place.device, shard.place.shard);
    }
    if (free < total / 10) limits[number].full_shards.clear();
    if (shards == 0 || map.pools[number].removed) continue;
    const uint64_t width = groups_per_range(map.pools[number]);
    const uint64_t replicas = width * map.replicas_of(PoolId(static_cast<uint8_t>(number)));
    const uint64_t for_shards = kReplicasPerShard * shards / replicas;
    const uint64_t for_nodes = nodes.size() > replicas ? kGroupsPerNode * nodes.size() / width : 0;
    limits[number].groups = std::clamp<uint64_t>(std::max(for_shards, for_nodes), 1, kMostWantedGroups / width);
    // Three fit the smallest shard, but one tiny device does not cut all groups to its size.
    const uint64_t fitting = std::max(smallest / 3, total / shards / 16);
    limits[number].group_bytes = std::clamp(fitting, kAlwaysSmallBytes, kLargestGroupBytes);
    // Narrow volumes grow unevenly, so their groups must stay small enough to move into the space that is left.
    const uint64_t eighths = std::clamp<uint64_t>(10 * free / total, 1, 8);
    limits[number].narrow_group_bytes = std::clamp(fitting / 8 * eighths, kAlwaysSmallBytes, kLargestGroupBytes);
    limits[number].urgent_bytes = std::max(fitting, kAlwaysSmallBytes);
  }
  return limits;
}

std::optional<Cut> cut_of(const ClusterMap& map, const SplitLoad& load, const PoolLimits& limit,
                          engine::GroupId group) {
  const GroupUsage unmeasured;
  const GroupUsage& usage = load.usage.empty() ? unmeasured : load.usage[group.value];
  const uint64_t bytes = load.group_bytes[group.value];
  if (usage.counting) return std::nullopt;
  if (!usage.windows.empty() && bytes > limit.narrow_group_bytes) return cut_by_bytes(map, group, bytes, usage);
  const uint64_t hashes = map.range_of(group).size();
  if (load.repairing || hashes <= kNarrowestRange) return std::nullopt;
  const bool too_wide = (hashes - 1) * limit.groups >= engine::HashRange().size();
  if (too_wide || bytes > limit.group_bytes) return middle_cut(map, group, usage);
  if (!usage.is_steady() || usage.load <= load.busy_load || map.group_count() >= kMostWantedGroups) return std::nullopt;
  return cut_by_load(map, group, usage, load.busy_load / 4);
}

// The absent replica may have to copy the child, but without a split the volume would fill its shard.
bool is_urgent(const ClusterMap& map, const SplitLoad& load, const PoolLimits& limit, engine::GroupId group) {
  if (load.ready_if_urgent.empty() || !load.ready_if_urgent[group.value]) return false;
  const bool must_move = std::ranges::any_of(map.groups[group.value].replicas, [&](const ReplicaEntry& place) {
    return limit.full_shards.contains({place.device, place.shard});
  });
  return load.usage[group.value].narrow_bytes > (must_move ? limit.narrow_group_bytes : limit.urgent_bytes);
}

}  // namespace

// A split gives away the upper part, so the child's range follows the parent's.
std::optional<engine::GroupId> latest_child(const ClusterMap& map, engine::GroupId group) {
  const GroupEntry* entry = map.find_group(group);
  if (entry == nullptr || entry->range.last == UINT32_MAX) return std::nullopt;
  const auto begin_of = [&map](engine::GroupId other) { return map.groups[other.value].range.first; };
  const engine::GroupId next =
      std::ranges::upper_bound(map.pools[entry->pool.value].groups, entry->range.last, {}, begin_of)[entry->position];
  const GroupEntry& neighbour = map.groups[next.value];
  return neighbour.split_epoch != 0 && neighbour.parent == group ? std::optional(next) : std::nullopt;
}

std::vector<Cut> groups_to_split(const ClusterMap& map, const SplitLoad& load) {
  std::vector<Cut> wanted;
  const std::vector<PoolLimits> limits = limits_of_pools(map, load);
  const std::map<engine::GroupId, Cut> for_widths = cuts_for_widths(map);
  const size_t most = std::min<size_t>(kSplitsAtOnce, kMaxGroups - map.group_count());
  for (engine::GroupId group; group.value < map.group_count() && wanted.size() < most; ++group) {
    const GroupEntry& entry = map.groups[group.value];
    if (entry.position > 0) continue;
    const PoolLimits& limit = limits[entry.pool.value];
    const auto set = map.is_coded(group) ? set_of(map, group) : std::span<const engine::GroupId>(&group, 1);
    const auto is_ready = [&](engine::GroupId one) {
      return load.ready[one.value] || is_urgent(map, load, limit, one);
    };
    if (!std::ranges::all_of(set, is_ready) || wanted.size() + set.size() > most) continue;
    const std::optional<Cut> cut = for_widths.contains(group) ? for_widths.at(group) : cut_of(map, load, limit, group);
    if (!cut) continue;
    for (const engine::GroupId one : set) wanted.emplace_back(*cut).group = one;
  }
  return wanted;
}

void apply_cuts(ClusterMap& map, const std::vector<Cut>& cuts) {
  for (const Cut& cut : cuts) {
    const engine::GroupId child = split_group(map, cut.group, cut.first_hash);
    for (GroupEntry* part : {&map.groups[cut.group.value], &map.groups[child.value]}) {
      const bool is_part_of_window = is_within_window(part->range) && part->range.size() < kHashesPerWindow;
      if (cut.widens && is_part_of_window && part->window_mode == WindowMode::none)
        part->window_mode = WindowMode::gathered;
    }
  }
  for (size_t pool = 0; pool < map.pools.size(); ++pool) {
    std::erase_if(map.pools[pool].pending_widths, [&](const auto& one) {
      return groups_of_window(map, PoolId(static_cast<uint8_t>(pool)), one.first).size() >= one.second;
    });
  }
}

}  // namespace cairn::control
