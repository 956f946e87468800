#include "control/shard_loads.h"

#include <algorithm>
#include <cmath>
#include <queue>
#include <tuple>

#include "base/assert.h"

namespace cairn::control {
namespace {

constexpr double kInfiniteLoad = std::numeric_limits<double>::infinity();
// A search looks at the shards of only so many nodes, the least loaded ones.
constexpr int kNodesSearched = 8;
// Even in a full pool an empty group has some weight.
constexpr double kLeastFutureShare = 0.05;

// A shard is short of space, or no longer ample, when it has used this part of what the mean shard has free.
struct FillLimit {
  double part_of_free = 0;
  double at_least = 0;

  double at(double mean_fill) const { return std::max(at_least, mean_fill + part_of_free * (1 - mean_fill)); }
};
constexpr FillLimit kShortFill{.part_of_free = 0.4, .at_least = 0.55};
constexpr FillLimit kAmpleFill{.part_of_free = 0.25, .at_least = 0.45};
constexpr double kNearlyFullFill = 0.8;

}  // namespace

double narrowness(uint64_t narrow_bytes, uint64_t smallest_shard_bytes) {
  ASSERT(smallest_shard_bytes > 0);
  return std::clamp(4 * static_cast<double>(narrow_bytes) / static_cast<double>(smallest_shard_bytes) - 1, 0.0, 1.0);
}

ShardLoads::ShardLoads(const Topology& topology, std::span<const Shard> shards, std::vector<uint64_t> group_bytes,
                       std::span<const uint64_t> narrow_bytes)
    : topology_(topology),
      group_bytes_(std::move(group_bytes)),
      shards_(topology.shard_count()),
      devices_(topology.map().devices.size()) {
  ASSERT(group_bytes_.size() == topology.map().groups.size());
  for (const Shard& shard : shards) {
    const auto capacity = static_cast<double>(shard.total_bytes);
    shards_[topology.index_of(shard.slot)] = {.capacity = capacity, .room_bytes = shard.room_bytes};
    devices_[shard.slot.device].capacity += capacity;
  }
  for (const PoolId pool : topology.pools()) pools_.push_back(make_pool(pool, narrow_bytes));
  for (uint32_t number = 0; number < group_bytes_.size(); ++number) {
    double& lightest = pools_[pool_number(engine::GroupId(number))].lightest;
    lightest = std::min(lightest, weight_of(engine::GroupId(number)));
  }
}

ShardLoads::PoolState ShardLoads::make_pool(PoolId id, std::span<const uint64_t> narrow_bytes) const {
  uint64_t smallest = UINT64_MAX;
  PoolState pool;
  pool.shard_future.resize(shards_.size());
  pool.device_future.resize(devices_.size());
  pool.usable.resize(devices_.size());
  pool.nodes.resize(topology_.map().nodes.size());
  for (uint32_t device = 0; device < devices_.size(); ++device) {
    if (devices_[device].capacity == 0 || !topology_.allows(id, device)) continue;
    const uint32_t number = topology_.node_of({.device = device});
    NodeState& node = pool.nodes[number];
    if (!std::exchange(node.stale, true)) pool.stale_nodes.push_back(number);
    node.devices.push_back(device);
    node.capacity += devices_[device].capacity;
    pool.capacity += devices_[device].capacity;
    pool.usable[device] = true;
    for (Slot slot{.device = device}; slot.shard < topology_.map().devices[device].shards; ++slot.shard) {
      const auto capacity = static_cast<uint64_t>(shards_[topology_.index_of(slot)].capacity);
      if (capacity > 0) smallest = std::min(smallest, capacity);
    }
  }
  pool.usable_nodes = pool.stale_nodes;
  double stored = 0;
  uint64_t narrow = 0;
  bool has_windows = false;
  const std::vector<engine::GroupId>& groups = topology_.pool(id).groups;
  for (const engine::GroupId group : groups) {
    stored += static_cast<double>(group_bytes_[group.value]);
    narrow += group.value < narrow_bytes.size() ? narrow_bytes[group.value] : 0;
    has_windows = has_windows || topology_.map().groups[group.value].window_mode != WindowMode::none;
  }
  const double net_capacity = pool.capacity / topology_.map().replicas_of(id);
  const double uneven = narrowness(narrow, smallest);
  pool.future_bytes =
      std::max((1 - uneven) * (net_capacity - stored), net_capacity * kLeastFutureShare * (1 - uneven / 2));
  pool.final_bytes = stored + pool.future_bytes;
  if (uneven > 0) pool.tolerance += uneven * 0.4 * std::clamp(net_capacity - stored, 1.0, stored + 1) / net_capacity;
  if (has_windows || narrow > 0) pool.negligible_weight = pool.final_bytes / static_cast<double>(16 * groups.size());
  return pool;
}

double ShardLoads::future_of(engine::GroupId group) const {
  return share_of(topology_.map(), group) * pools_[pool_number(group)].future_bytes;
}

double ShardLoads::weight_of(engine::GroupId group) const {
  return static_cast<double>(group_bytes_[group.value]) + future_of(group);
}

void ShardLoads::count(Replica replica, double sign) {
  const size_t index = topology_.index_of(replica.slot);
  if (shards_[index].capacity == 0) return;
  const double bytes = sign * static_cast<double>(group_bytes_[replica.group.value]);
  const double future = sign * future_of(replica.group);
  shards_[index].bytes += bytes;
  devices_[replica.slot.device].bytes += bytes;
  PoolState& own = pools_[pool_number(replica.group)];
  own.shard_future[index] += future;
  own.device_future[replica.slot.device] += future;
  const uint32_t node = topology_.node_of(replica.slot);
  for (PoolState& pool : pools_) {
    if (!pool.usable[replica.slot.device]) continue;
    const double weight = &pool == &own ? bytes + future : bytes;
    pool.weight += weight;
    pool.bytes += bytes;
    pool.nodes[node].weight += weight;
    if (!std::exchange(pool.nodes[node].stale, true)) pool.stale_nodes.push_back(node);
  }
}

void ShardLoads::reserve(Slot slot, uint64_t missing_bytes) {
  uint64_t& room = shards_[topology_.index_of(slot)].room_bytes;
  room -= std::min(room, missing_bytes);
}

void ShardLoads::add(Replica replica, uint64_t missing_bytes) {
  reserve(replica.slot, missing_bytes);
  count(replica, 1);
}

void ShardLoads::remove(Replica replica) { count(replica, -1); }

double ShardLoads::shard_fill(const PoolState& pool, Slot slot, double weight) const {
  const size_t index = topology_.index_of(slot);
  return (shards_[index].bytes + pool.shard_future[index] + weight) / shards_[index].capacity;
}

double ShardLoads::device_fill(const PoolState& pool, uint32_t device, double weight) const {
  return (devices_[device].bytes + pool.device_future[device] + weight) / devices_[device].capacity;
}

double ShardLoads::load(Replica replica) const {
  const PoolState& pool = pools_[pool_number(replica.group)];
  const Slot slot = replica.slot;
  if (!pool.usable[slot.device] || shards_[topology_.index_of(slot)].capacity == 0) return kInfiniteLoad;
  const NodeState& node = pool.nodes[topology_.node_of(slot)];
  return shard_fill(pool, slot, 0) + device_fill(pool, slot.device, 0) + node.weight / node.capacity;
}

void ShardLoads::search(const PoolState& pool, uint32_t number, double weight, uint64_t bytes, std::optional<Slot> from,
                        const DeviceFilter& allowed, Choice& choice) const {
  const NodeState& node = pool.nodes[number];
  const double of_node = (node.weight + (from ? 0 : weight)) / node.capacity;
  for (const uint32_t device : node.devices) {
    if (allowed && !allowed(device)) continue;
    const double above = of_node + device_fill(pool, device, from && from->device == device ? 0 : weight);
    for (Slot slot{.device = device}; slot.shard < topology_.map().devices[device].shards; ++slot.shard) {
      const Bin& shard = shards_[topology_.index_of(slot)];
      if (shard.capacity == 0 || shard.room_bytes <= bytes) continue;
      const double load = above + shard_fill(pool, slot, weight);
      if (load < choice.load) choice = {.slot = slot, .load = load};
    }
  }
}

void ShardLoads::refresh(PoolState& pool) {
  for (const uint32_t number : pool.stale_nodes) {
    NodeState& node = pool.nodes[number];
    pool.by_least_load.erase({node.least_load, number});
    Choice least{.slot = {}, .load = kInfiniteLoad};
    search(pool, number, pool.lightest, 0, std::nullopt, {}, least);
    node.least_load = least.load;
    node.most_room_bytes = 0;
    for (const uint32_t device : node.devices) {
      for (Slot slot{.device = device}; slot.shard < topology_.map().devices[device].shards; ++slot.shard) {
        node.most_room_bytes = std::max(node.most_room_bytes, shards_[topology_.index_of(slot)].room_bytes);
      }
    }
    node.stale = false;
    pool.by_least_load.emplace(node.least_load, number);
  }
  pool.stale_nodes.clear();
}

std::optional<Slot> ShardLoads::best(engine::GroupId group, uint64_t bytes, const DeviceFilter& allowed, double limit) {
  return find_best(group, bytes, allowed, limit, std::nullopt).transform([&](Slot chosen) {
    return prefer_like_reactor(group, bytes, chosen);
  });
}

Slot ShardLoads::prefer_like_reactor(engine::GroupId group, uint64_t bytes, Slot chosen) const {
  const ClusterMap& map = topology_.map();
  const GroupEntry& entry = map.groups[group.value];
  if (entry.replicas.empty() || map.replicas_of(entry.pool) < 2) return chosen;
  const std::optional<Slot> first = topology_.find(entry.replicas.front());
  const uint32_t reactors = map.nodes[topology_.node_of(chosen)].poll_groups;
  if (!first || map.nodes[topology_.node_of(*first)].poll_groups != reactors) return chosen;
  const PoolState& pool = pools_[pool_number(group)];
  // Without narrow volumes, the mean fill is 1 once all replicas have their place.
  const double mean = pool.tolerance > kTolerance ? pool.weight / pool.capacity : 1.0;
  double most = std::max(mean, shard_fill(pool, chosen, weight_of(group))) + kTolerance / 2;
  for (Slot slot{.device = chosen.device}; slot.shard < map.devices[slot.device].shards; ++slot.shard) {
    const Bin& shard = shards_[topology_.index_of(slot)];
    if (topology_.reactor_of(slot) != topology_.reactor_of(*first) || shard.capacity == 0 || shard.room_bytes <= bytes)
      continue;
    if (const double fill = shard_fill(pool, slot, weight_of(group)); fill < most) {
      most = fill;
      chosen = slot;
    }
  }
  return chosen;
}

std::optional<Slot> ShardLoads::find_best(engine::GroupId group, uint64_t bytes, const DeviceFilter& allowed,
                                          double limit, std::optional<Slot> from) {
  PoolState& pool = pools_[pool_number(group)];
  refresh(pool);
  Choice choice{.slot = {}, .load = limit};
  const uint32_t own_node = from ? topology_.node_of(*from) : UINT32_MAX;
  if (from && pool.usable[from->device]) search(pool, own_node, weight_of(group), bytes, from, allowed, choice);
  int searched = 0;
  for (const auto& [least_load, node] : pool.by_least_load) {
    if (least_load >= choice.load) break;
    if (pool.nodes[node].most_room_bytes <= bytes || std::ranges::none_of(pool.nodes[node].devices, std::cref(allowed)))
      continue;
    search(pool, node, weight_of(group), bytes, std::nullopt, allowed, choice);
    if (++searched == kNodesSearched) break;
  }
  return choice.slot;
}

std::optional<Slot> ShardLoads::better(Replica replica, uint64_t bytes, const DeviceFilter& allowed) {
  const PoolState& pool = pools_[pool_number(replica.group)];
  const auto slot = find_best(replica.group, bytes, allowed, load(replica) - pool.tolerance, replica.slot);
  // The relief of that shard would undo the move.
  const bool crowds =
      slot && pool.tolerance > kTolerance &&
      byte_fill(*slot, bytes) > std::max(byte_fill(replica.slot, 0), kShortFill.at(pool.bytes / pool.capacity));
  return crowds ? std::nullopt : slot;
}

std::optional<Slot> ShardLoads::better_on_its_node(Replica replica, uint64_t bytes, double tolerance) const {
  Choice choice{.slot = {}, .load = load(replica) - std::max(tolerance, pools_[pool_number(replica.group)].tolerance)};
  if (choice.load == kInfiniteLoad) return std::nullopt;
  search(pools_[pool_number(replica.group)], topology_.node_of(replica.slot), weight_of(replica.group), bytes,
         replica.slot, {}, choice);
  return choice.slot;
}

double ShardLoads::gain_within_node(Replica replica, Slot to) const {
  const PoolState& pool = pools_[pool_number(replica.group)];
  const double weight = weight_of(replica.group);
  return shard_fill(pool, replica.slot, 0) + device_fill(pool, replica.slot.device, 0) - shard_fill(pool, to, weight) -
         device_fill(pool, to.device, to.device == replica.slot.device ? 0 : weight);
}

double ShardLoads::node_fill(PoolId pool, uint32_t number, uint64_t bytes) const {
  const NodeState& node = pools_[pool.value].nodes[number];
  return node.capacity == 0 ? kInfiniteLoad : (node.weight + static_cast<double>(bytes)) / node.capacity;
}

bool ShardLoads::is_negligible(engine::GroupId group) const {
  return weight_of(group) < pools_[pool_number(group)].negligible_weight;
}

double ShardLoads::byte_fill(Slot slot, uint64_t more_bytes) const {
  const Bin& shard = shards_[topology_.index_of(slot)];
  return (shard.bytes + static_cast<double>(more_bytes)) / shard.capacity;
}

bool ShardLoads::is_short_of_space(Replica replica) const {
  const PoolState& pool = pools_[pool_number(replica.group)];
  return load(replica) != kInfiniteLoad &&
         byte_fill(replica.slot, 0) > kShortFill.at(std::min(pool.bytes / pool.capacity, 1.0));
}

bool ShardLoads::is_nearly_full(Slot slot) const {
  const Bin& shard = shards_[topology_.index_of(slot)];
  // The metadata store and the reserve also take space.
  return shard.bytes > kNearlyFullFill * shard.capacity || static_cast<double>(shard.room_bytes) < shard.capacity / 20;
}

std::vector<Slot> ShardLoads::ample_shards(engine::GroupId group, uint32_t node, const DeviceFilter& allowed) const {
  const PoolState& pool = pools_[pool_number(group)];
  const uint64_t bytes = group_bytes_[group.value];
  std::vector<Slot> slots;
  for (const uint32_t device : pool.nodes[node].devices) {
    if (allowed && !allowed(device)) continue;
    for (Slot slot{.device = device}; slot.shard < topology_.map().devices[device].shards; ++slot.shard) {
      const Bin& shard = shards_[topology_.index_of(slot)];
      if (shard.capacity == 0 || shard.room_bytes <= bytes) continue;
      if (byte_fill(slot, bytes) <= kAmpleFill.at(std::min(pool.bytes / pool.capacity, 1.0))) slots.push_back(slot);
    }
  }
  return slots;
}

std::optional<Slot> ShardLoads::emptier(Replica replica, const DeviceFilter& allowed) {
  const uint64_t bytes = group_bytes_[replica.group.value];
  const auto slot = find_best(replica.group, bytes, allowed, load(replica) - kTolerance, replica.slot);
  return slot && byte_fill(*slot, bytes) < byte_fill(replica.slot, 0) ? slot : std::nullopt;
}

void ShardLoads::offer(std::vector<Replica> replicas, const std::function<Verdict(Replica)>& visit) const {
  std::erase_if(replicas, [this](Replica replica) { return load(replica) == kInfiniteLoad; });
  const auto source_of = [this](Replica replica) { return std::pair(pool_number(replica.group), replica.slot); };
  std::ranges::sort(replicas, {}, [&](Replica replica) { return std::pair(source_of(replica), replica.group); });
  // The replicas of one pool on one shard that have not been offered yet, under the load that the shard had last.
  std::priority_queue<std::tuple<double, size_t, size_t>> sources;
  for (size_t begin = 0, end = 0; begin < replicas.size(); begin = end) {
    while (end < replicas.size() && source_of(replicas[end]) == source_of(replicas[begin])) ++end;
    sources.emplace(load(replicas[begin]), begin, end);
  }
  std::vector<bool> waits(pools_.size());
  while (!sources.empty()) {
    auto [known, begin, end] = sources.top();
    sources.pop();
    const size_t number = pool_number(replicas[begin].group);
    if (waits[number]) continue;
    if (const double now = load(replicas[begin]); now < known) {
      sources.emplace(now, begin, end);
      continue;
    }
    // First the group that leaves the shard closest to the pool's mean. By its hash range alone, or the receiver would
    // get those groups that happen to have the most bytes. The range says nothing about narrow volumes, though.
    const PoolState& pool = pools_[number];
    const auto miss = [&](Replica replica) {
      const double weight = pool.negligible_weight > 0 ? weight_of(replica.group)
                                                       : share_of(topology_.map(), replica.group) * pool.final_bytes;
      const double left = shard_fill(pool, replica.slot, -weight);
      return std::pair(std::abs(left - pool.weight / pool.capacity), replica.group);
    };
    std::ranges::sort(std::span(replicas).subspan(begin, end - begin), {}, miss);
    Verdict verdict = Verdict::stays;
    while (begin < end && verdict == Verdict::stays) verdict = visit(replicas[begin++]);
    waits[number] = verdict == Verdict::pool_waits;
    if (begin < end) sources.emplace(load(replicas[begin]), begin, end);
  }
}

}  // namespace cairn::control
