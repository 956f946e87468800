#include "control/pools.h"

#include <fmt/core.h>

#include <algorithm>
#include <numeric>
#include <set>
#include <utility>

#include "base/assert.h"
#include "control/windows.h"

namespace cairn::control {
namespace {

Error invalid_map(std::string_view what) { return {Errc::invalid_argument, fmt::format("cluster map: {}", what)}; }

bool covers_all_hashes(const ClusterMap& map, PoolId pool) {
  const std::vector<engine::GroupId>& groups = map.pools[pool.value].groups;
  const uint32_t width = groups_per_range(map.pools[pool.value]);
  uint64_t next = 0;
  for (size_t i = 0; i < groups.size(); ++i) {
    const GroupEntry* entry = map.find_group(groups[i]);
    if (entry == nullptr || entry->pool != pool || entry->position != i % width) return false;
    if (entry->position > 0) {
      if (entry->range != map.groups[groups[i - 1].value].range) return false;
      continue;
    }
    if (entry->range.first != next || entry->range.last < entry->range.first) return false;
    next += entry->range.size();
  }
  return next == engine::HashRange().size() && groups.size() % width == 0;
}

bool has_valid_code(const ClusterMap& map, const PoolEntry& pool) {
  if (!pool.code) return pool.code.parity == 0;
  return pool.code.is_valid() && pool.replicas == 1 && pool.fragments_per_domain >= 1 &&
         pool.index_pool.value < map.pools.size() && !map.code_of(pool.index_pool) && !map.code_of(kDefaultPool);
}

}  // namespace

engine::HashRange equal_range(uint32_t index, uint32_t parts) {
  ASSERT(index < parts);
  const auto begin_of = [parts](uint64_t part) { return ((part << 32) + parts - 1) / parts; };
  return {.first = static_cast<uint32_t>(begin_of(index)), .last = static_cast<uint32_t>(begin_of(index + 1) - 1)};
}

void add_default_pool(ClusterMap& map) {
  map.first_groups = map.group_count();
  map.pools = {{.name = std::string(kDefaultPoolName)}};
  for (uint32_t group = 0; group < map.group_count(); ++group) {
    map.groups[group].range = equal_range(group, map.group_count());
  }
  index_pools(map);
}

PoolId add_pool(ClusterMap& map, PoolEntry pool, const std::vector<std::vector<ReplicaEntry>>& groups) {
  ASSERT(map.pools.size() < kMaxPools);
  const PoolId id(static_cast<uint8_t>(map.pools.size()));
  const auto count = static_cast<uint32_t>(groups.size());
  const uint32_t width = groups_per_range(pool);
  pool.groups.clear();
  for (uint32_t index = 0; index < count; ++index) {
    GroupEntry entry{.epoch = map.epoch + 1,
                     .replicas = groups[index],
                     .pool = id,
                     .range = equal_range(index / width, count / width)};
    if (pool.code) {
      entry.position = index % width;
      entry.placed = entry.epoch;
    } else if (map.is_cluster() || entry.replicas.size() > 1) {
      entry.members.resize(entry.replicas.size());
      std::iota(entry.members.begin(), entry.members.end(), 1);
      entry.founders = entry.last_member = static_cast<uint32_t>(entry.members.size());
    }
    pool.groups.emplace_back(map.group_count());
    map.groups.push_back(std::move(entry));
  }
  map.pools.push_back(std::move(pool));
  return id;
}

engine::GroupId split_group(ClusterMap& map, engine::GroupId parent) {
  const engine::HashRange range = map.groups.at(parent.value).range;
  return split_group(map, parent, range.first + static_cast<uint32_t>(range.size() / 2));
}

engine::GroupId split_group(ClusterMap& map, engine::GroupId parent, uint32_t first_hash) {
  GroupEntry& lower = map.groups.at(parent.value);
  ASSERT(lower.range.first < first_hash);
  ASSERT(first_hash <= lower.range.last);
  ASSERT(lower.leaving.empty());
  lower.epoch = map.epoch + 1;
  GroupEntry upper = lower;
  upper.range.first = first_hash;
  lower.range.last = upper.range.first - 1;
  upper.split_epoch = upper.epoch;
  upper.parent = parent;
  upper.survivor = 0;
  upper.founders = 0;  // a replica gets its first state from the parent's log or from a copy, never from nothing

  const engine::GroupId child(map.group_count());
  std::vector<engine::GroupId>& order = map.pools[upper.pool.value].groups;
  const auto begin_of = [&](engine::GroupId group) { return map.groups[group.value].range.first; };
  order.insert(std::ranges::upper_bound(order, upper.range.first, {}, begin_of), child);
  map.groups.push_back(std::move(upper));
  return child;
}

std::optional<PoolId> find_pool(const ClusterMap& map, std::string_view name) {
  if (name == kDefaultPoolName) return kDefaultPool;
  const auto found = std::ranges::find(map.pools, name, &PoolEntry::name);
  if (found == map.pools.end() || found->removed) return std::nullopt;
  return PoolId(static_cast<uint8_t>(found - map.pools.begin()));
}

std::string_view name_of(const ClusterMap& map, PoolId pool) {
  if (pool == kDefaultPool) return kDefaultPoolName;
  return pool.value < map.pools.size() ? std::string_view(map.pools[pool.value].name) : std::string_view();
}

std::optional<PoolId> pool_of_storage_class(const ClusterMap& map, std::string_view storage_class) {
  for (size_t number = 0; number < map.pools.size(); ++number) {
    const std::vector<std::string>& classes = map.pools[number].storage_classes;
    if (std::ranges::find(classes, storage_class) != classes.end()) return PoolId(static_cast<uint8_t>(number));
  }
  return std::nullopt;
}

uint32_t groups_per_range(const PoolEntry& pool) { return std::max(pool.code.width(), 1U); }

Id128 new_keyed_id(const ClusterMap& map, PoolId pool, Id128 random) {
  const std::vector<engine::GroupId>& groups = map.pools.at(pool.value).groups;
  return id_naming_group(groups[group_of(random, static_cast<uint32_t>(groups.size())).value], random);
}

std::optional<PoolId> pool_of_keyed_id(const ClusterMap& map, const Id128& id) {
  const GroupEntry* entry = map.find_group(map.group_of_key(id));
  return entry == nullptr ? std::nullopt : std::optional(entry->pool);
}

void index_pools(ClusterMap& map) {
  if (map.pools.empty()) return;
  for (PoolEntry& pool : map.pools) pool.groups.clear();
  for (uint32_t group = 0; group < map.group_count(); ++group) {
    map.pools.at(map.groups[group].pool.value).groups.emplace_back(group);
  }
  const auto order_of = [&](engine::GroupId group) {
    return std::pair(map.groups[group.value].range.first, map.groups[group.value].position);
  };
  for (PoolEntry& pool : map.pools) std::ranges::sort(pool.groups, {}, order_of);
}

Result<void> check_pools(const ClusterMap& map) {
  if (map.pools.empty() || map.pools.size() > kMaxPools) return invalid_map(fmt::format("{} pools", map.pools.size()));
  if (map.pools.front().name != kDefaultPoolName) return invalid_map("the first pool is not the default pool");
  if (map.first_groups == 0 || map.first_groups > map.group_count()) return invalid_map("the first groups are missing");
  if (map.bucket_pool.value >= map.pools.size()) return invalid_map("the pool for new buckets is missing");
  std::set<std::string_view> names;
  size_t listed = 0;
  for (size_t number = 0; number < map.pools.size(); ++number) {
    const PoolEntry& pool = map.pools[number];
    if (pool.name.empty() || !names.insert(pool.name).second) return invalid_map("two pools have the same name");
    if (!has_valid_code(map, pool)) return invalid_map(fmt::format("pool {} has an invalid erasure code", number));
    if (!covers_all_hashes(map, PoolId(static_cast<uint8_t>(number)))) {
      return invalid_map(fmt::format("the groups of pool {} leave a gap or overlap", number));
    }
    if (std::ranges::any_of(pool.pending_widths, [](const auto& one) { return one.second > kMaxWindowWidth; }))
      return invalid_map(fmt::format("pool {} has an invalid width", number));
    listed += pool.groups.size();
  }
  if (listed != map.groups.size()) return invalid_map("a group belongs to no pool");
  for (uint32_t group = 0; group < map.group_count(); ++group) {
    const GroupEntry& entry = map.groups[group];
    if (entry.window_mode != WindowMode::none && !is_within_window(entry.range))
      return invalid_map(fmt::format("group {} reaches beyond its window", group));
    if (entry.split_epoch != 0 && (entry.parent.value >= group || entry.split_epoch > entry.epoch)) {
      return invalid_map(fmt::format("group {} is older than the split that made it", group));
    }
  }
  return {};
}

}  // namespace cairn::control
