#include "cluster/pool_changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "cluster/map_changes.h"
#include "cluster/planner/feasibility.h"
#include "cluster/recovery/recovery_plan.h"
#include "control/pool_names.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

constexpr size_t kMaxLabelBytes = 63;
// A new pool has so many replicas on each of its shards, unless that takes more groups than the limit.
constexpr uint64_t kFirstReplicasPerShard = 4;
constexpr uint64_t kMaxFirstGroups = 4096;

Result<void> require_pools(const control::ClusterMap& map) {
  if (map.format >= control::kGrowthFormat) return {};
  return Error(Errc::condition_failed,
               "pools, racks, zones and device classes need cluster format 2; when all nodes "
               "run this release, run: cairn cluster upgrade");
}

// An empty one is valid.
Result<void> check_label(std::string_view what, std::string_view label) {
  const auto is_alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  const auto fits = [&](char c) { return is_alphanumeric(c) || c == '.' || c == '_' || c == '-'; };
  if (label.empty() ||
      (label.size() <= kMaxLabelBytes && is_alphanumeric(label[0]) && std::ranges::all_of(label, fits))) {
    return {};
  }
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not a valid {}: use up to {} letters, digits, '.', '_' and '-', and begin with a "
                           "letter or a digit",
                           printable(label), what, kMaxLabelBytes));
}

Result<void> check_rule(const control::ClusterMap& map, const PoolRule& rule) {
  TRY(check_label("device class", rule.device_class.value_or("")));
  const uint64_t replicas = rule.replicas.value_or(1);
  if (replicas < 1 || replicas > kMaxReplicas) {
    return Error(Errc::invalid_argument, fmt::format("the replica count must be from 1 to {}", kMaxReplicas));
  }
  if (replicas == 1 || map.is_cluster()) return {};
  return Error(
      Errc::condition_failed,
      fmt::format("{0} replicas need {0} nodes, and this is a single node; form a cluster first: cairn cluster "
                  "init",
                  replicas));
}

void apply_rule(const PoolRule& rule, control::PoolEntry& pool) {
  if (rule.replicas) pool.replicas = static_cast<uint32_t>(*rule.replicas);
  if (rule.domain) pool.domain = *rule.domain;
  if (rule.device_class) pool.device_class = rule.device_class == kAnyClass ? "" : *rule.device_class;
}

// So they need no device, and fail with no node, that the default pool could do without.
void align_removed_pools(control::ClusterMap& map) {
  for (control::PoolEntry& pool : map.pools) {
    if (!pool.removed) continue;
    pool.replicas = 0;
    pool.domain = map.pools.front().domain;
    pool.device_class = map.pools.front().device_class;
  }
}

// The default pool's count is the map's, which other pools may have inherited.
void apply_rule(const PoolRule& rule, control::PoolId pool, control::ClusterMap& map) {
  apply_rule(rule, map.pools[pool.value]);
  if (pool != control::kDefaultPool) return;
  if (rule.replicas && map.is_cluster()) {
    for (control::PoolEntry& other : map.pools) other.replicas = other.replicas == 0 ? map.replicas : other.replicas;
    map.replicas = map.pools.front().replicas;
  }
  map.pools.front().replicas = 0;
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
  const uint64_t replicas = next.replicas_of(id);
  const uint64_t groups = (shards * kFirstReplicasPerShard + replicas - 1) / replicas;
  return static_cast<uint32_t>(std::clamp(groups, kFirstReplicasPerShard, kMaxFirstGroups));
}

// A node without the label would be emptied, which is more likely an oversight than meant.
Result<void> check_labelled(const control::ClusterMap& map, control::PoolId pool) {
  const control::Topology topology(map);
  const control::FailureDomain domain = topology.pool(pool).domain;
  if (domain == control::FailureDomain::node) return {};
  for (const engine::GroupId group : topology.pool(pool).groups) {
    for (const control::ReplicaEntry& place : map.groups[group.value].replicas) {
      const control::NodeEntry& node = map.nodes[topology.node_of(topology.slot_of(place))];
      if (node.draining || !label_of(node, domain).empty()) continue;
      return Error(Errc::condition_failed,
                   fmt::format("node {0} holds replicas of pool '{1}' and has no {2}; set it first: cairn node set {0} "
                               "--{2} NAME",
                               node.name, topology.pool(pool).name, name_of(domain)));
    }
  }
  return {};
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

}  // namespace

Result<MapChange> create_pool(const Survey& survey, const std::string& name, const PoolRule& rule) {
  TRY(require_pools(survey.map));
  if (name.empty()) return Error(Errc::invalid_argument, "a pool needs a name");
  TRY(check_label("pool name", name));
  TRY(check_rule(survey.map, rule));
  const Error exists(Errc::already_exists, fmt::format("pool '{}' already exists", name));
  if (control::find_pool(survey.map, name)) return exists;
  const Error too_many(Errc::too_large, fmt::format("a cluster has at most {} pools and {} groups", control::kMaxPools,
                                                    control::kMaxGroups));

  // On a single node the count stays open, so that the pool gets that of `cairn cluster init`.
  control::PoolEntry pool{.name = name, .replicas = survey.map.replicas};
  apply_rule(rule, pool);
  const std::vector<control::PoolEntry>& pools = survey.map.pools;
  if (const auto spare = std::ranges::find(pools, true, &control::PoolEntry::removed); spare != pools.end()) {
    return if_feasible(survey, reuse_pool(static_cast<size_t>(spare - pools.begin()), std::move(pool)));
  }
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

Result<MapChange> change_pool(const Survey& survey, const std::string& name, const PoolRule& rule) {
  TRY(require_pools(survey.map));
  TRY(const control::PoolId pool, control::pool_named(survey.map, name));
  TRY(check_rule(survey.map, rule));
  if (rule.domain) {
    control::ClusterMap next = survey.map;
    apply_rule(rule, pool, next);
    TRY(check_labelled(next, pool));
  }
  return if_feasible(survey, [rule, pool](control::ClusterMap& map) {
    apply_rule(rule, pool, map);
    return Result<void>();
  });
}

Result<MapChange> remove_pool(const Survey& survey, const std::string& name) {
  TRY(const control::PoolId pool, control::pool_named(survey.map, name));
  if (pool == control::kDefaultPool) return Error(Errc::invalid_argument, "the default pool can't be removed");
  if (survey.map.format < control::kRecoveryFormat) {
    return Error(Errc::condition_failed,
                 "removing a pool needs cluster format 3; when all nodes run this release, run: cairn cluster upgrade");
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
    align_removed_pools(map);
    return apply_recovery(map, plan);
  });
}

Result<MapChange> label_node(const Survey& survey, std::string_view node, const NodeLabels& labels) {
  TRY(require_pools(survey.map));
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
  TRY(require_pools(survey.map));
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
