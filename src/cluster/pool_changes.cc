#include "cluster/pool_changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "cluster/map_changes.h"
#include "cluster/media_classes.h"
#include "cluster/planner/feasibility.h"
#include "cluster/planner/places.h"
#include "cluster/pool_checks.h"
#include "cluster/recovery/recovery_plan.h"
#include "control/pool_names.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

// A new pool has so many replicas on each of its shards, unless that takes more groups than the limit.
constexpr uint64_t kFirstReplicasPerShard = 4;
constexpr uint64_t kMaxFirstGroups = 4096;

void apply_rule(const PoolRule& rule, control::PoolEntry& pool) {
  if (rule.replicas) pool.replicas = static_cast<uint32_t>(*rule.replicas);
  if (rule.domain) pool.domain = *rule.domain;
  if (rule.device_class) pool.device_class = rule.device_class == kAnyClass ? "" : *rule.device_class;
  if (rule.storage_classes) pool.storage_classes = *rule.storage_classes;
  if (rule.fragments_per_domain) pool.fragments_per_domain = static_cast<uint32_t>(*rule.fragments_per_domain);
  if (pool.code && pool.domain == control::FailureDomain::device) pool.fragments_per_domain = 1;
}

void choose_for_new_buckets(const PoolRule& rule, control::PoolId pool, control::ClusterMap& map) {
  if (rule.for_new_buckets == true) map.bucket_pool = pool;
  if (rule.for_new_buckets == false && map.bucket_pool == pool) map.bucket_pool = control::kDefaultPool;
}

// So they need no device, and fail with no node, that the default pool could do without.
void align_removed_pools(control::ClusterMap& map) {
  for (control::PoolEntry& pool : map.pools) {
    if (!pool.removed) continue;
    pool.replicas = pool.code ? 1 : 0;
    pool.domain = map.pools.front().domain;
    pool.device_class = map.pools.front().device_class;
  }
}

// The default pool's count is the map's, which other pools may have inherited.
void apply_rule(const PoolRule& rule, control::PoolId pool, control::ClusterMap& map) {
  control::PoolEntry& entry = map.pools[pool.value];
  entry.had_storage_classes |= rule.storage_classes && !entry.storage_classes.empty();
  apply_rule(rule, entry);
  choose_for_new_buckets(rule, pool, map);
  if (pool != control::kDefaultPool) return;
  if (rule.replicas && map.is_cluster()) {
    for (control::PoolEntry& other : map.pools) other.replicas = other.replicas == 0 ? map.replicas : other.replicas;
    map.replicas = map.pools.front().replicas;
  }
  if (map.is_cluster() || map.pools.front().replicas == 1) map.pools.front().replicas = 0;
  align_removed_pools(map);
}

uint32_t first_group_count(const control::ClusterMap& map, const control::PoolEntry& pool) {
  control::ClusterMap next = map;
  const control::PoolId id = control::add_pool(next, pool, {});
  const control::Topology topology(next);
  uint64_t shards = 0;
  for (uint32_t device = 0; device < map.devices.size(); ++device) {
    if (topology.allows(id, device)) shards += map.devices[device].shards;
  }
  const uint64_t replicas = wanted_places(next, id);
  const uint64_t width = control::groups_per_range(pool);
  const uint64_t groups = (shards * kFirstReplicasPerShard + replicas - 1) / replicas;
  return static_cast<uint32_t>(width * std::clamp(groups, kFirstReplicasPerShard, kMaxFirstGroups / width));
}

Result<MapChange> if_feasible(const Survey& survey, MapChange change) {
  control::ClusterMap next = survey.map;
  TRY(change(next));
  TRY(check_feasible(survey, next));
  return change;
}

// Its groups move to where the new rule wants them.
MapChange reuse_pool(size_t number, control::PoolEntry pool) {
  return [number, pool = std::move(pool)](control::ClusterMap& map) -> Result<void> {
    control::PoolEntry next = pool;
    next.groups = map.pools[number].groups;
    if (map.pools[number] == next) return {};
    if (!map.pools[number].removed || control::find_pool(map, pool.name))
      return Error(Errc::busy, "another pool has just been created; run this again");
    map.pools[number] = std::move(next);
    return {};
  };
}

Result<MapChange> add_pool(const Survey& survey, control::PoolEntry pool) {
  const std::string name = pool.name;
  const Error exists(Errc::already_exists, fmt::format("pool '{}' already exists", name));
  if (control::find_pool(survey.map, name)) return exists;
  const Error too_many(Errc::too_large, fmt::format("a cluster has at most {} pools and {} groups", control::kMaxPools,
                                                    control::kMaxGroups));
  const std::vector<control::PoolEntry>& pools = survey.map.pools;
  const auto spare =
      std::ranges::find_if(pools, [&](const auto& other) { return other.removed && other.code == pool.code; });
  if (spare != pools.end())
    return if_feasible(survey, reuse_pool(static_cast<size_t>(spare - pools.begin()), std::move(pool)));
  if (pools.size() >= control::kMaxPools) return too_many;
  TRY(auto places, place_pool(survey, pool, first_group_count(survey.map, pool)));
  return MapChange([=, places = std::move(places)](control::ClusterMap& map) -> Result<void> {
    if (const auto found = control::find_pool(map, name)) {
      // This change may have been applied already.
      control::PoolEntry other = map.pools[found->value];
      other.groups.clear();
      return other == pool ? Result<void>() : exists;
    }
    if (map.pools.size() >= control::kMaxPools || map.groups.size() + places.size() > control::kMaxGroups)
      return too_many;
    // add_pool() counts from the epoch before the change.
    --map.epoch;
    control::add_pool(map, pool, places);
    ++map.epoch;
    return {};
  });
}

// How many replicas or fragments the pool could place now.
uint32_t places_for(const Survey& survey, const control::PoolEntry& pool) {
  control::ClusterMap next = survey.map;
  const control::PoolId id = control::add_pool(next, pool, {});
  const control::Topology topology(next);
  return usable_places(topology, loads_of(survey, topology, {}), id);
}

// A group that is being split or moved may not report. Chunks are spread by hash, so the others speak for it.
bool stores_no_chunks(const Survey& survey, control::PoolId pool) {
  const std::vector<GroupCondition> groups = assess(survey);
  const std::vector<engine::GroupId>& own = survey.map.pools[pool.value].groups;
  return std::ranges::any_of(own, [&](engine::GroupId group) { return groups[group.value].leader.has_value(); }) &&
         std::ranges::all_of(own, [&](engine::GroupId group) { return groups[group.value].bytes == 0; });
}

struct IndexPool {
  std::string name{control::kDefaultPoolName};
  MapChange change = [](control::ClusterMap&) { return Result<void>(); };
};

// None: the default pool can't be as strong as `index`.
std::optional<IndexPool> default_as_index_pool(const Survey& survey, const control::PoolEntry& index) {
  const control::ReplicaRule now = survey.map.rule_of(control::kDefaultPool);
  if (now.replicas >= index.replicas && now.domain >= index.domain) return IndexPool();
  // More copies of existing data would be a costly surprise.
  if (!stores_no_chunks(survey, control::kDefaultPool)) return std::nullopt;
  const PoolRule stronger{.replicas = std::max(now.replicas, index.replicas),
                          .domain = now.replicas > 1 ? std::max(now.domain, index.domain) : index.domain};
  auto change = change_pool(survey, std::string(control::kDefaultPoolName), stronger);
  if (!change) return std::nullopt;
  return IndexPool{.change = *std::move(change)};
}

bool belongs_on_ssds(const Survey& survey, control::PoolEntry index) {
  if (!has_mixed_media(survey.map) || (!index.device_class.empty() && index.device_class != kHddClass)) return false;
  index.device_class = kSsdClass;
  return places_for(survey, index) >= index.replicas;
}

Result<IndexPool> provide_index_pool(const Survey& survey, const control::PoolEntry& coded) {
  control::PoolEntry own{
      .name = coded.name + ".index", .replicas = 1, .domain = coded.domain, .device_class = coded.device_class};
  own.replicas = std::min({2 * coded.code.parity + 1, kMaxReplicas, places_for(survey, own)});
  const bool on_ssds = belongs_on_ssds(survey, own);
  if (on_ssds) own.device_class = kSsdClass;
  const std::optional<IndexPool> shared = default_as_index_pool(survey, own);
  if (shared && (!on_ssds || survey.map.pools.front().device_class == kSsdClass)) return *shared;
  // Volumes and files get the same protection wherever the index goes.
  const MapChange raise_default = shared.value_or(IndexPool()).change;
  TRY(check_label("name for the index pool", own.name));
  // An earlier pool of this name has left it to its buckets.
  const std::optional<control::PoolId> earlier = control::find_pool(survey.map, own.name);
  if (earlier && !survey.map.code_of(*earlier)) return shared.value_or(IndexPool{.name = own.name});
  TRY(const MapChange add, add_pool(survey, own));
  return IndexPool{.name = own.name, .change = [raise_default, add](control::ClusterMap& map) -> Result<void> {
                     TRY(raise_default(map));
                     return add(map);
                   }};
}

Result<MapChange> add_coded_pool(const Survey& survey, control::PoolEntry pool, bool may_share_domains) {
  const uint32_t most = pool.domain == control::FailureDomain::device ? 1 : pool.code.parity;
  if (survey.map.pools.size() + 1 >= control::kMaxPools)
    return Error(Errc::too_large, fmt::format("a cluster has at most {} pools", control::kMaxPools));
  while (may_share_domains && pool.fragments_per_domain < most && places_for(survey, pool) < pool.code.width())
    ++pool.fragments_per_domain;
  // Its own refusal says more than that of its index pool.
  TRY(add_pool(survey, pool));
  TRY(IndexPool index, provide_index_pool(survey, pool));
  Survey with_index = survey;
  ++with_index.map.epoch;
  TRY(index.change(with_index.map));
  TRY(pool.index_pool, control::pool_named(with_index.map, index.name));
  TRY(MapChange add, add_pool(with_index, pool));
  return MapChange([=, number = pool.index_pool](control::ClusterMap& map) -> Result<void> {
    control::ClusterMap next = map;
    TRY(index.change(next));
    if (control::find_pool(next, index.name) != number)
      return Error(Errc::busy, "another pool has just been created; run this again");
    TRY(add(next));
    map = std::move(next);
    return {};
  });
}

}  // namespace

void set_cluster_replicas(control::ClusterMap& map, uint32_t replicas) {
  map.replicas = replicas;
  map.pools.front().replicas = 0;
  map.pools.front().domain = std::max(map.pools.front().domain, control::FailureDomain::node);
  align_removed_pools(map);
}

Result<MapChange> create_pool(const Survey& survey, const std::string& name, const PoolRule& rule) {
  if (name.empty()) return Error(Errc::invalid_argument, "a pool needs a name");
  TRY(check_label("pool name", name));
  using Code = control::ErasureCode;
  if (rule.code && !rule.code->is_valid()) {
    return Error(Errc::invalid_argument,
                 fmt::format("an erasure code has {} to {} data fragments and 1 to {} parity fragments, such as 4+2",
                             Code::kMinData, Code::kMaxData, Code::kMaxParity));
  }
  // On a single node the count stays open, so that the pool gets that of `cairn cluster init`.
  control::PoolEntry pool{.name = name,
                          .replicas = rule.code ? 1 : survey.map.replicas,
                          .code = rule.code.value_or(Code()),
                          .fragments_per_domain = rule.code ? 1U : 0U};
  const bool has_mirrors = survey.map.pools.front().domain == control::FailureDomain::device;
  if (!survey.map.is_cluster() && (rule.code || (has_mirrors && rule.replicas)))
    pool.domain = control::FailureDomain::device;
  apply_rule(rule, pool);
  TRY(check_rule(survey.map, rule, pool));
  TRY(MapChange add, pool.code ? add_coded_pool(survey, pool, !rule.fragments_per_domain) : add_pool(survey, pool));
  return MapChange([=](control::ClusterMap& map) -> Result<void> {
    TRY(add(map));
    TRY(const control::PoolId added, control::pool_named(map, name));
    choose_for_new_buckets(rule, added, map);
    return {};
  });
}

Result<MapChange> change_pool(const Survey& survey, const std::string& name, PoolRule rule) {
  TRY(const control::PoolId pool, control::pool_named(survey.map, name));
  if (rule.code) {
    return Error(Errc::invalid_argument,
                 "a pool's erasure code can't be changed; create a pool with the new code, and move each bucket: cairn "
                 "bucket convert BUCKET --pool POOL");
  }
  control::PoolEntry changed = survey.map.pools[pool.value];
  apply_rule(rule, changed);
  TRY(check_rule(survey.map, rule, changed));
  if (rule.domain) {
    control::ClusterMap next = survey.map;
    apply_rule(rule, pool, next);
    TRY(check_labelled(next, pool));
    if (changed.code && !rule.fragments_per_domain && changed.domain != survey.map.pools[pool.value].domain) {
      rule.fragments_per_domain =
          fewest_fragments_per_domain(control::Topology(next), pool, changed.domain).value_or(changed.code.parity);
    }
  }
  return if_feasible(survey, [rule, pool](control::ClusterMap& map) {
    apply_rule(rule, pool, map);
    return Result<void>();
  });
}

Result<MapChange> remove_pool(const Survey& survey, const std::string& name) {
  TRY(const control::PoolId pool, control::pool_named(survey.map, name));
  if (pool == control::kDefaultPool) return Error(Errc::invalid_argument, "the default pool can't be removed");
  for (const control::PoolEntry& other : survey.map.pools) {
    if (!other.code || other.removed || other.index_pool != pool) continue;
    return Error(Errc::condition_failed,
                 fmt::format("pool '{}' is the index pool of '{}'; remove that one first", name, other.name));
  }
  RecoveryPlan plan;
  if (survey.map.is_cluster()) {
    const std::vector<engine::GroupId>& groups = survey.map.pools[pool.value].groups;
    TRY(plan, plan_recovery(survey, {.discard_diverged = true, .groups = std::set(groups.begin(), groups.end())}));
    plan.lost_nodes.clear();  // they may come back for the other pools
  }
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (plan.groups.empty() || survey.nodes.at(node.id).state != NodeState::suspect) continue;
    return Error(Errc::busy, fmt::format("node {} does not respond here, but may still be running; stop it or repair "
                                         "its network, and run this again",
                                         node.name));
  }
  return MapChange([pool, name, plan = std::move(plan)](control::ClusterMap& map) -> Result<void> {
    control::PoolEntry& entry = map.pools[pool.value];
    if (entry.name != name) return {};
    entry.name = fmt::format("(removed {})", pool.value);
    entry.removed = true;
    entry.pending_widths.clear();
    entry.storage_classes.clear();
    entry.had_storage_classes = false;
    entry.index_pool = control::kDefaultPool;
    if (map.bucket_pool == pool) map.bucket_pool = control::kDefaultPool;
    align_removed_pools(map);
    return apply_recovery(map, plan);
  });
}

Result<MapChange> label_node(const Survey& survey, std::string_view node, const NodeLabels& labels) {
  TRY(check_label("rack name", labels.rack.value_or("")));
  TRY(check_label("zone name", labels.zone.value_or("")));
  TRY(const control::NodeEntry found, find_node(survey.map, node));
  return if_feasible(survey, [id = found.id, labels](control::ClusterMap& map) -> Result<void> {
    const auto entry = std::ranges::find(map.nodes, id, &control::NodeEntry::id);
    if (entry == map.nodes.end()) return Error(Errc::not_found, "the node has been removed");
    entry->rack = labels.rack.value_or(entry->rack);
    entry->zone = labels.zone.value_or(entry->zone);
    return {};
  });
}

Result<MapChange> label_device(const Survey& survey, const Id128& device, const std::string& device_class) {
  TRY(check_label("device class", device_class));
  if (device_class == kAnyClass) {
    return Error(Errc::invalid_argument, "'any' is reserved for pools; an empty class removes a device's class");
  }
  return if_feasible(survey, [device, device_class](control::ClusterMap& map) -> Result<void> {
    const auto entry = std::ranges::find(map.devices, device, &control::DeviceEntry::id);
    if (entry == map.devices.end())
      return Error(Errc::not_found, fmt::format("there is no device {}", device.to_string()));
    entry->device_class = device_class;
    return {};
  });
}

}  // namespace cairn::cluster
