#include "control/sets.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::control {
namespace {

std::span<const engine::GroupId> set_with_hash(const ClusterMap& map, PoolId id, uint32_t hash) {
  const PoolEntry& pool = map.pools.at(id.value);
  ASSERT(pool.code.is_valid());
  const auto end_of = [&map](engine::GroupId group) { return map.groups[group.value].range.last; };
  return {std::ranges::lower_bound(pool.groups, hash, {}, end_of), pool.code.width()};
}

}  // namespace

std::span<const engine::GroupId> set_of(const ClusterMap& map, engine::GroupId group) {
  const GroupEntry& entry = map.groups.at(group.value);
  return set_with_hash(map, entry.pool, entry.range.first);
}

std::span<const engine::GroupId> set_of_stripe(const ClusterMap& map, const engine::ChunkId& stripe) {
  return set_with_hash(map, pool_of(stripe), engine::chunk_hash(stripe));
}

void replace_position(ClusterMap& map, engine::GroupId group, ReplicaEntry owner, std::optional<ReplicaEntry> source) {
  for (const engine::GroupId other : set_of(map, group)) map.groups[other.value].epoch = map.epoch + 1;
  GroupEntry& entry = map.groups[group.value];
  // In a position with a source, `replaced` is 1 if that source has all that the position acknowledged until now. It
  // lacks some if it was itself being rebuilt, or if another owner came in between.
  const bool is_source_complete = !entry.rebuilding && source == entry.replicas.front();
  entry.replaced = is_source_complete ? 1 : 0;
  entry.replicas = {owner};
  if (source && source != owner) entry.replicas.push_back(*source);
  entry.placed = entry.epoch;
  entry.rebuilding = true;
}

}  // namespace cairn::control
