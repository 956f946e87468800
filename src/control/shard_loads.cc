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

}  // namespace

ShardLoads::ShardLoads(const Topology& topology, std::span<const Shard> shards, std::vector<uint64_t> group_bytes)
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
  for (const PoolId pool : topology.pools()) pools_.push_back(make_pool(pool));
  for (uint32_t number = 0; number < group_bytes_.size(); ++number) {
    double& lightest = pools_[pool_number(engine::GroupId(number))].lightest;
    lightest = std::min(lightest, weight_of(engine::GroupId(number)));
  }
}

ShardLoads::PoolState ShardLoads::make_pool(PoolId id) const {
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
  }
  pool.usable_nodes = pool.stale_nodes;
  double stored = 0;
  for (const engine::GroupId group : topology_.pool(id).groups)
    stored += static_cast<double>(group_bytes_[group.value]);
  const double net_capacity = pool.capacity / topology_.map().replicas_of(id);
  pool.future_bytes = std::max(net_capacity - stored, net_capacity * kLeastFutureShare);
  pool.final_bytes = stored + pool.future_bytes;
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
    pool.nodes[node].weight += weight;
    if (!std::exchange(pool.nodes[node].stale, true)) pool.stale_nodes.push_back(node);
  }
}

void ShardLoads::add(Replica replica, uint64_t missing_bytes) {
  uint64_t& room = shards_[topology_.index_of(replica.slot)].room_bytes;
  room -= std::min(room, missing_bytes);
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
  const auto reactor_of = [&](Slot slot) { return (map.devices[slot.device].first_shard + slot.shard) % reactors; };
  const PoolState& pool = pools_[pool_number(group)];
  // The mean fill is 1 once all replicas have their place.
  double most = std::max(1.0, shard_fill(pool, chosen, weight_of(group))) + kTolerance / 2;
  for (Slot slot{.device = chosen.device}; slot.shard < map.devices[slot.device].shards; ++slot.shard) {
    const Bin& shard = shards_[topology_.index_of(slot)];
    if (reactor_of(slot) != reactor_of(*first) || shard.capacity == 0 || shard.room_bytes <= bytes) continue;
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
  return find_best(replica.group, bytes, allowed, load(replica) - kTolerance, replica.slot);
}

std::optional<Slot> ShardLoads::better_on_its_node(Replica replica, uint64_t bytes, double tolerance) const {
  Choice choice{.slot = {}, .load = load(replica) - tolerance};
  if (choice.load == kInfiniteLoad) return std::nullopt;
  search(pools_[pool_number(replica.group)], topology_.node_of(replica.slot), weight_of(replica.group), bytes,
         replica.slot, {}, choice);
  return choice.slot;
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
    // get those groups that happen to have the most bytes.
    const PoolState& pool = pools_[number];
    const auto miss = [&](Replica replica) {
      const double left = shard_fill(pool, replica.slot, -share_of(topology_.map(), replica.group) * pool.final_bytes);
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
