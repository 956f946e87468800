// ShardLoads: how loaded each shard is for each pool, and where a replica fits best.
//
// The fill of a shard, for a pool, is how full it would be if that pool took all the space that it has left. Chunks
// hash evenly, so a group counts with its bytes plus its share of that space: by its hash range while the pool is
// empty, and by its bytes as the pool fills. Groups of other pools count with their bytes only.
// Narrow volumes do not hash evenly, so a pool with many of their bytes counts little but bytes (narrowness()).
//
// The load of a shard is the sum of its own fill, its device's and its node's. So one comparison evens out all three,
// and every move to a better() shard lowers a sum of squares: moves come to an end.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "control/topology.h"

namespace cairn::control {

// From 0, where a pool's data follows its hash ranges, to 1, where its narrow volumes could fill half of a shard.
double narrowness(uint64_t narrow_bytes, uint64_t smallest_shard_bytes);

class ShardLoads {
 public:
  // A move must lower a replica's load by more than this, so that random differences between groups move nothing.
  static constexpr double kTolerance = 0.02;

  // One that works.
  struct Shard {
    Slot slot;
    uint64_t total_bytes = 0;
    uint64_t room_bytes = 0;  // a copy must be smaller
  };
  struct Replica {
    engine::GroupId group;
    Slot slot;
  };
  using DeviceFilter = std::function<bool(uint32_t device)>;

  // Without any replicas. The topology outlives it. `group_bytes`: by group, and so is `narrow_bytes`, which may be
  // shorter.
  ShardLoads(const Topology& topology, std::span<const Shard> shards, std::vector<uint64_t> group_bytes,
             std::span<const uint64_t> narrow_bytes = {});

  const Topology& topology() const { return topology_; }

  // `missing_bytes`: what is still to be copied there.
  void add(Replica replica, uint64_t missing_bytes);
  void remove(Replica replica);
  void reserve(Slot slot, uint64_t missing_bytes);

  // Of a replica that has been added. Infinite on a shard that does not work, or that its pool may not use.
  double load(Replica replica) const;
  // The nodes that have a shard for the pool.
  const std::vector<uint32_t>& nodes_for(PoolId pool) const { return pools_[pool.value].usable_nodes; }
  bool is_usable(PoolId pool, uint32_t device) const { return pools_[pool.value].usable[device]; }
  bool has_room(Slot slot, uint64_t bytes) const { return shards_[topology_.index_of(slot)].room_bytes > bytes; }
  bool is_nearly_full(Slot slot) const;

  // Of the pool's shards with room for `bytes`, the one that is least loaded with the group, if that is below `limit`.
  // Within that device, see prefer_like_reactor().
  std::optional<Slot> best(engine::GroupId group, uint64_t bytes, const DeviceFilter& allowed,
                           double limit = std::numeric_limits<double>::infinity());
  // A shard that is worth moving the replica to: on an allowed device, or on any of its own node.
  std::optional<Slot> better(Replica replica, uint64_t bytes, const DeviceFilter& allowed);
  std::optional<Slot> better_on_its_node(Replica replica, uint64_t bytes, double tolerance = kTolerance) const;

  // By how much a move to another shard of its node would lower the replica's load.
  double gain_within_node(Replica replica, Slot to) const;
  // With `bytes` more than it has.
  double node_fill(PoolId pool, uint32_t node, uint64_t bytes) const;
  // Above kTolerance where narrow volumes have room to grow unevenly.
  double tolerance(PoolId pool) const { return pools_[pool.value].tolerance; }
  // Cuts around windows leave groups that are too small to even anything out.
  bool is_negligible(engine::GroupId group) const;

  // These go by stored bytes alone. A shard is short of space if it is far fuller than the pool's mean, and ample if
  // it stays well below that with the group. The gap keeps moves for space and for load from undoing each other.
  bool is_short_of_space(Replica replica) const;
  std::vector<Slot> ample_shards(engine::GroupId group, uint32_t node, const DeviceFilter& allowed) const;
  // As better(), but with the least tolerance, and only to a shard that ends up with fewer bytes for its size.
  std::optional<Slot> emptier(Replica replica, const DeviceFilter& allowed);

  // Offers each replica once to `visit`, which may move it. The most loaded shard goes first, or shards would give
  // away replicas that they must get back.
  enum class Verdict : uint8_t { stays, moved, pool_waits };
  void offer(std::vector<Replica> replicas, const std::function<Verdict(Replica)>& visit) const;

 private:
  struct Bin {
    double capacity = 0;
    double bytes = 0;
    uint64_t room_bytes = 0;  // of a shard
  };
  struct NodeState {
    std::vector<uint32_t> devices;  // that the pool may use
    double capacity = 0;
    double weight = 0;
    // As of the last refresh(): the lowest load that a group can have here, and the most room on a shard.
    double least_load = 0;
    uint64_t most_room_bytes = 0;
    bool stale = false;
  };
  struct PoolState {
    double future_bytes = 0;  // that clients can still write
    double final_bytes = 0;   // with those that it has
    double lightest = std::numeric_limits<double>::infinity();
    double capacity = 0;
    double weight = 0;
    double bytes = 0;  // of all pools, on the devices that it may use
    double tolerance = kTolerance;
    double negligible_weight = 0;
    std::vector<double> shard_future;
    std::vector<double> device_future;
    std::vector<bool> usable;  // by device
    std::vector<uint32_t> usable_nodes;
    std::vector<NodeState> nodes;
    std::set<std::pair<double, uint32_t>> by_least_load;
    std::vector<uint32_t> stale_nodes;
  };
  struct Choice {
    std::optional<Slot> slot;
    double load = 0;
  };

  PoolState make_pool(PoolId pool, std::span<const uint64_t> narrow_bytes) const;
  double byte_fill(Slot slot, uint64_t more_bytes) const;
  size_t pool_number(engine::GroupId group) const { return topology_.map().groups[group.value].pool.value; }
  double future_of(engine::GroupId group) const;
  double weight_of(engine::GroupId group) const;
  void count(Replica replica, double sign);
  // With `weight` more than it has.
  double shard_fill(const PoolState& pool, Slot slot, double weight) const;
  double device_fill(const PoolState& pool, uint32_t device, double weight) const;
  std::optional<Slot> find_best(engine::GroupId group, uint64_t bytes, const DeviceFilter& allowed, double limit,
                                std::optional<Slot> from);
  // Improves `choice` with the node's shards. `from`: where on this node the group is counted already. `allowed` may be
  // empty.
  void search(const PoolState& pool, uint32_t node, double weight, uint64_t bytes, std::optional<Slot> from,
              const DeviceFilter& allowed, Choice& choice) const;
  // A shard of the same device on the reactor with the same number as the group's first replica, unless that would
  // overload it. Such reactors replicate to each other without a hand-over.
  Slot prefer_like_reactor(engine::GroupId group, uint64_t bytes, Slot chosen) const;
  void refresh(PoolState& pool);

  const Topology& topology_;
  std::vector<uint64_t> group_bytes_;
  std::vector<Bin> shards_;  // without capacity: it does not work
  std::vector<Bin> devices_;
  std::vector<PoolState> pools_;
};

}  // namespace cairn::control
