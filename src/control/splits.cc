#include "control/splits.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/units.h"
#include "control/pools.h"
#include "control/sets.h"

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
    uint64_t smallest = UINT64_MAX;
    for (const SplitLoad::Shard& shard : load.shards) {
      const auto device = usable.find(shard.place.device);
      if (device == usable.end() || shard.total_bytes == 0) continue;
      if (!wanted_class.empty() && device->second->device_class != wanted_class) continue;
      nodes.insert(device->second->node);
      ++shards;
      total += shard.total_bytes;
      smallest = std::min(smallest, shard.total_bytes);
    }
    if (shards == 0 || map.pools[number].removed) continue;
    const uint64_t width = groups_per_range(map.pools[number]);
    const uint64_t replicas = width * map.replicas_of(PoolId(static_cast<uint8_t>(number)));
    const uint64_t for_shards = kReplicasPerShard * shards / replicas;
    const uint64_t for_nodes = nodes.size() > replicas ? kGroupsPerNode * nodes.size() / width : 0;
    limits[number].groups = std::clamp<uint64_t>(std::max(for_shards, for_nodes), 1, kMostWantedGroups / width);
    // Three fit the smallest shard, but one tiny device does not cut all groups to its size.
    limits[number].group_bytes =
        std::clamp(std::max(smallest / 3, total / shards / 16), kAlwaysSmallBytes, kLargestGroupBytes);
  }
  return limits;
}

}  // namespace

// A split gives away the upper half, so the child's range follows the parent's.
std::optional<engine::GroupId> latest_child(const ClusterMap& map, engine::GroupId group) {
  const GroupEntry* entry = map.find_group(group);
  if (map.pools.empty() || entry == nullptr || entry->range.last == UINT32_MAX) return std::nullopt;
  const auto begin_of = [&map](engine::GroupId other) { return map.groups[other.value].range.first; };
  const engine::GroupId next =
      std::ranges::upper_bound(map.pools[entry->pool.value].groups, entry->range.last, {}, begin_of)[entry->position];
  const GroupEntry& neighbour = map.groups[next.value];
  return neighbour.split_epoch != 0 && neighbour.parent == group ? std::optional(next) : std::nullopt;
}

std::vector<engine::GroupId> groups_to_split(const ClusterMap& map, const SplitLoad& load) {
  std::vector<engine::GroupId> wanted;
  if (map.format < kGrowthFormat) return wanted;
  const std::vector<PoolLimits> limits = limits_of_pools(map, load);
  const size_t most = std::min<size_t>(kSplitsAtOnce, kMaxGroups - map.group_count());
  for (engine::GroupId group; group.value < map.group_count() && wanted.size() < most; ++group) {
    const GroupEntry& entry = map.groups[group.value];
    if (entry.position > 0 || entry.range.size() <= kNarrowestRange) continue;
    const auto set = map.is_coded(group) ? set_of(map, group) : std::span<const engine::GroupId>(&group, 1);
    const auto is_ready = [&](engine::GroupId one) { return load.ready[one.value]; };
    if (!std::ranges::all_of(set, is_ready) || wanted.size() + set.size() > most) continue;
    const PoolLimits& limit = limits[entry.pool.value];
    const bool too_wide = (entry.range.size() - 1) * limit.groups >= engine::HashRange().size();
    if (too_wide || load.group_bytes[group.value] > limit.group_bytes)
      wanted.insert(wanted.end(), set.begin(), set.end());
  }
  return wanted;
}

}  // namespace cairn::control
