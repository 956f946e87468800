// The pools of a cluster map, and the hash ranges of their groups. A function that edits a map leaves its epoch as it
// is, and marks what it changes with the next one; the caller raises it.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "control/cluster_map.h"

namespace cairn::control {

inline constexpr std::string_view kDefaultPoolName = "default";

// Part `index` of `parts`: the hashes that group_of() gives that number.
engine::HashRange equal_range(uint32_t index, uint32_t parts);

// For a map without pools. All its groups become those of the default pool, with equal ranges in their order.
void add_default_pool(ClusterMap& map);

// Adds a pool with one empty group for each element of `groups`, which says where its replicas are. They are all
// founders of their group. A coded pool's groups come set by set. The map has fewer than kMaxPools pools.
PoolId add_pool(ClusterMap& map, PoolEntry pool, const std::vector<std::vector<ReplicaEntry>>& groups);

// Gives the upper half of the group's range to a new group with the same replicas, and returns that one. The keys stay
// with the parent. The parent has no change of members in flight, and its previous split is complete. The groups of a
// set split in one map, in the order of their positions.
engine::GroupId split_group(ClusterMap& map, engine::GroupId parent);
// The same for the hashes from `first_hash` on, which is in the range and not its first.
engine::GroupId split_group(ClusterMap& map, engine::GroupId parent, uint32_t first_hash);

std::optional<PoolId> find_pool(const ClusterMap& map, std::string_view name);
std::string_view name_of(const ClusterMap& map, PoolId pool);
std::optional<PoolId> pool_of_storage_class(const ClusterMap& map, std::string_view storage_class);
// One, or the positions of a set.
uint32_t groups_per_range(const PoolEntry& pool);

// An id for a new bucket or file system, with its keys in a group of the pool that `random` chooses.
Id128 new_keyed_id(const ClusterMap& map, PoolId pool, Id128 random);
// None: its group is newer than this map.
std::optional<PoolId> pool_of_keyed_id(const ClusterMap& map, const Id128& id);

// Fills PoolEntry::groups from the groups' entries.
void index_pools(ClusterMap& map);
// The part of ClusterMap::check() that is about pools and ranges.
Result<void> check_pools(const ClusterMap& map);

}  // namespace cairn::control
