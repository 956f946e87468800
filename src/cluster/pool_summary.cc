#include "cluster/pool_summary.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <map>

#include "control/media.h"
#include "control/shard_loads.h"

namespace cairn::cluster {
namespace {

struct ReportedShard {
  control::Slot slot;
  const ShardReport* report = nullptr;
};

// Chunks fall on shards at random, so one of a pool's `shards` fills sooner than its share says. This is how many bytes
// a shard can expect before that one is full, by Bernstein's inequality for a probability of 1 / (2 * shards) each.
double fair_bytes(double free_bytes, double share, double shards) {
  const double exponent_bytes = std::log(2 * shards) * std::max(0.0, 1 - share) * engine::kChunkBytes;
  const double rest = std::max(0.0, free_bytes - exponent_bytes / 3);
  return std::pow(std::sqrt(exponent_bytes / 2 + rest) - std::sqrt(exponent_bytes / 2), 2);
}

// `shares`: by shard, of the pool's hash range.
Capacity capacity_of(const control::Topology& topology, control::PoolId pool, const std::vector<ReportedShard>& shards,
                     const std::vector<double>& shares, double serving_share) {
  const auto holding = static_cast<double>(std::ranges::count_if(shares, [](double share) { return share > 0; }));
  Capacity capacity;
  double writable = std::numeric_limits<double>::infinity();
  for (const auto& [slot, report] : shards) {
    const double share = shares[topology.index_of(slot)];
    if (share == 0 && !topology.has_class_of(pool, slot.device)) continue;
    capacity.total_bytes += report->total_bytes;
    capacity.used_bytes += report->used_bytes;
    capacity.reserve_bytes += report->reserve_bytes;
    if (share == 0 || !report->problem.empty()) continue;
    writable = std::min(writable, fair_bytes(static_cast<double>(report->free_bytes()), share, holding) / share);
  }
  if (std::isfinite(writable)) capacity.available_bytes = static_cast<uint64_t>(std::round(writable * serving_share));
  return capacity;
}

// The fullest shard does not limit narrow volumes, because the balancer relieves it.
uint64_t available_with_moves(const control::Topology& topology, control::PoolId pool,
                              const std::vector<ReportedShard>& shards, uint64_t narrow_bytes, uint64_t by_range,
                              double serving_share) {
  const control::ReplicaRule rule = topology.map().rule_of(pool);
  std::map<uint32_t, double> by_domain;
  uint64_t smallest = UINT64_MAX;
  for (const auto& [slot, report] : shards) {
    if (!topology.allows(pool, slot.device) || !report->problem.empty() || report->total_bytes == 0) continue;
    smallest = std::min(smallest, report->total_bytes);
    // Moves need some free space.
    const uint64_t usable = report->free_bytes() - std::min(report->free_bytes(), report->total_bytes / 10);
    by_domain[topology.domain_of(rule.domain, slot.device)] += static_cast<double>(usable);
  }
  std::vector<double> rooms;
  double rest = 0;
  for (const auto& [domain, room] : by_domain) rest += rooms.emplace_back(room);
  std::ranges::sort(rooms, std::greater());
  // A domain takes one replica at most, so the others must hold the remaining ones.
  const size_t replicas = std::min<size_t>(rule.replicas, rooms.size());
  double writable = rest;
  for (size_t i = 0; i < replicas; rest -= rooms[i++])
    writable = std::min(writable, rest / static_cast<double>(replicas - i));
  const double more = std::max(0.0, writable * serving_share - static_cast<double>(by_range));
  return by_range + static_cast<uint64_t>(more * control::narrowness(narrow_bytes, smallest));
}

// A position that is absent or being rebuilt stands for as much data as the others of its set.
uint64_t unreported_bytes(const control::PoolEntry& pool, const std::vector<GroupCondition>& groups) {
  uint64_t missing = 0;
  const size_t width = pool.code.width();
  for (size_t first = 0; first + width <= pool.groups.size(); first += width) {
    uint64_t reported = 0;
    uint64_t settled_bytes = 0;
    uint64_t settled = 0;
    for (size_t i = first; i < first + width; ++i) {
      const GroupCondition& group = groups[pool.groups[i].value];
      reported += group.bytes;
      if (group.replicas.front().absent || (group.position && !group.position->complete)) continue;
      settled_bytes += group.bytes;
      ++settled;
    }
    if (settled > 0) missing += std::max(settled_bytes * width / settled, reported) - reported;
  }
  return missing;
}

// An upload needs k + 1 positions in each of its sets, or it is stored as replicas.
bool diverts_uploads(const control::PoolEntry& pool, const std::vector<GroupCondition>& groups) {
  const size_t width = pool.code.width();
  for (size_t first = 0; first + width <= pool.groups.size(); first += width) {
    uint32_t present = 0;
    for (size_t i = first; i < first + width; ++i)
      present += groups[pool.groups[i].value].replicas.front().absent ? 0 : 1;
    if (present <= pool.code.data) return true;
  }
  return false;
}

PoolSummary summarise_pool(const control::Topology& topology, control::PoolId pool,
                           const std::vector<ReportedShard>& shards, const std::vector<GroupCondition>& groups,
                           const BucketIndexes& buckets) {
  const control::ClusterMap& map = topology.map();
  const control::PoolEntry& entry = topology.pool(pool);
  PoolSummary summary{.name = entry.name,
                      .replicas = map.replicas_of(pool),
                      .domain = map.replicas_of(pool) > 1 ? map.rule_of(pool).domain : entry.domain,
                      .device_class = entry.device_class,
                      .code = entry.code,
                      .fragments_per_domain = entry.fragments_per_domain,
                      .index_pool = entry.code ? topology.pool(entry.index_pool).name : "",
                      .storage_classes = entry.storage_classes,
                      .for_new_buckets = map.bucket_pool == pool,
                      .follows_default = !map.is_cluster() && pool != control::kDefaultPool && entry.replicas == 0,
                      .tolerance = tolerance_of(topology, groups, pool, buckets),
                      .groups = static_cast<uint32_t>(entry.groups.size())};
  std::vector<double> shares(topology.shard_count());
  std::map<uint32_t, PoolSummary::Device> devices;
  double serving_share = 0;
  uint64_t narrow_bytes = 0;
  for (const engine::GroupId id : entry.groups) {
    const GroupCondition& group = groups[id.value];
    summary.stored_bytes += group.bytes;
    narrow_bytes += group.usage.narrow_bytes;
    summary.degraded_groups += group.is_degraded() ? 1 : 0;
    summary.unavailable_groups += group.leader ? 0 : 1;
    summary.misplaced_groups += is_misplaced(group) ? 1 : 0;
    if (group.leader) serving_share += share_of(map, id);
    for (const ReplicaCondition& replica : group.replicas) {
      if (!replica.leaving) shares[topology.index_of(replica.slot)] += share_of(map, id);
      ++devices[replica.slot.device].replicas;
      devices[replica.slot.device].stored_bytes += group.bytes;
    }
  }
  for (auto& [number, device] : devices) {
    device.id = map.devices[number].id;
    device.node = map.nodes[topology.node_of({.device = number})].name;
    device.device_class = map.devices[number].device_class;
    summary.devices.push_back(std::move(device));
  }
  summary.capacity = capacity_of(topology, pool, shards, shares, serving_share);
  if (uint64_t& available = summary.capacity.available_bytes; narrow_bytes > 0)
    available = available_with_moves(topology, pool, shards, narrow_bytes, available, serving_share);
  if (entry.code) {
    summary.stored_bytes += unreported_bytes(entry, groups);
    for (uint64_t* raw : {&summary.stored_bytes, &summary.capacity.available_bytes})
      *raw = *raw / entry.code.width() * entry.code.data;
  }
  return summary;
}

}  // namespace

bool is_misplaced(const GroupCondition& group) {
  const auto staying = static_cast<size_t>(std::ranges::count(group.replicas, false, &ReplicaCondition::leaving));
  return std::ranges::any_of(group.replicas, &ReplicaCondition::misplaced) ||
         (group.unplaced > 0 && staying + group.unplaced > group.wanted);
}

std::vector<PoolSummary> summarise_pools(const Survey& survey, const std::vector<GroupCondition>& groups) {
  const control::Topology topology(survey.map);
  std::vector<ReportedShard> shards;
  for (const ShardReport* shard : survey.shard_reports()) {
    if (const auto slot = topology.find(shard->place)) shards.push_back({.slot = *slot, .report = shard});
  }
  std::vector<PoolSummary> pools;
  for (const control::PoolId pool : topology.pools()) {
    if (!topology.pool(pool).removed)
      pools.push_back(summarise_pool(topology, pool, shards, groups, survey.bucket_indexes));
  }
  for (const control::PoolId pool : topology.pools()) {
    const control::PoolEntry& entry = topology.pool(pool);
    if (entry.removed || !entry.code || !diverts_uploads(entry, groups)) continue;
    const control::PoolId fallback_id = control::fallback_pool(survey.map, pool, entry.index_pool);
    const auto fallback = std::ranges::find(pools, topology.pool(fallback_id).name, &PoolSummary::name);
    uint64_t& available = std::ranges::find(pools, entry.name, &PoolSummary::name)->capacity.available_bytes;
    if (fallback != pools.end()) available = std::min(available, fallback->capacity.available_bytes);
  }
  return pools;
}

}  // namespace cairn::cluster
