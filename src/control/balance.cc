#include "control/balance.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "control/pools.h"
#include "control/shard_loads.h"
#include "control/window_shards.h"
#include "control/windows.h"

namespace cairn::control {
namespace {

// A copy needs a little more than its original, and clients must still be able to write. An empty group always fits.
std::vector<ShardLoads::Shard> healthy_shards(const Topology& topology, const Load& load) {
  std::vector<ShardLoads::Shard> shards;
  for (const Load::Shard& shard : load.shards) {
    const std::optional<Slot> slot = topology.find(shard.place);
    if (!slot || !shard.healthy) continue;
    const uint64_t spare = shard.free_bytes - std::min(shard.free_bytes, shard.total_bytes / 32);
    shards.push_back({.slot = *slot, .total_bytes = shard.total_bytes, .room_bytes = spare / 17 * 16 + 1});
  }
  return shards;
}

// The map may have gained groups since the load was measured.
std::vector<uint64_t> padded(std::vector<uint64_t> by_group, const ClusterMap& map) {
  by_group.resize(map.groups.size());
  return by_group;
}

class Balancer {
 public:
  using Replica = ShardLoads::Replica;

  Balancer(const ClusterMap& map, const Load& load)
      : topology_(map),
        loads_(topology_, healthy_shards(topology_, load), padded(load.group_bytes, map), load.narrow_bytes),
        copy_bytes_(padded(load.copy_bytes, map)) {
    for (uint32_t number = 0; number < map.group_count(); ++number) {
      const Replica replica{engine::GroupId(number), topology_.slot_of(map.groups[number].replicas.front())};
      for (const ReplicaEntry& place : map.groups[number].replicas)
        loads_.add({replica.group, topology_.slot_of(place)}, 0);
      if (map.is_redundant(replica.group)) continue;
      if (number < load.group_bytes.size())
        copy_bytes_[number] = std::max(copy_bytes_[number], load.group_bytes[number]);
      if (number >= load.pinned.size() || !load.pinned[number]) movable_.push_back(replica);
    }
  }

  Result<std::optional<Move>> evict() {
    std::vector<Replica> misplaced;
    std::ranges::copy_if(movable_, std::back_inserter(misplaced), [this](Replica replica) {
      return !topology_.allows(topology_.map().groups[replica.group.value].pool, replica.slot.device);
    });
    // The largest first, while there is most room.
    std::ranges::sort(misplaced, {}, [this](Replica replica) {
      return std::tuple(UINT64_MAX - bytes_of(replica), -share_of(topology_.map(), replica.group), replica.group);
    });
    for (const Replica replica : misplaced) {
      const auto to = loads_.best(replica.group, bytes_of(replica), [](uint32_t) { return true; });
      if (to) return std::optional(Move{replica.group, topology_.entry_of(*to)});
    }
    if (misplaced.empty()) return std::optional<Move>();
    return Error(Errc::no_space,
                 fmt::format("group {} ({} MiB) fits on no shard of the other devices: add a device, or delete data",
                             misplaced.front().group.value, bytes_of(misplaced.front()) >> 20));
  }

  std::optional<Move> balance() const {
    std::optional<Move> move;
    loads_.offer(movable_, [&](Replica replica) {
      if (move) return ShardLoads::Verdict::pool_waits;
      const bool is_gathered = topology_.map().groups[replica.group.value].window_mode == WindowMode::gathered;
      if (loads_.is_negligible(replica.group) || (is_gathered && !loads_.is_short_of_space(replica)))
        return ShardLoads::Verdict::stays;
      const auto to = loads_.better_on_its_node(replica, bytes_of(replica));
      if (to) move = Move{replica.group, topology_.entry_of(*to)};
      return ShardLoads::Verdict::stays;
    });
    return move;
  }

  std::optional<Move> separate_window_parts() const {
    const ClusterMap& map = topology_.map();
    for (const Replica replica : movable_) {
      std::vector<Slot> siblings;
      for (const engine::GroupId other : gathered_with(map, replica.group)) {
        if (other != replica.group) siblings.push_back(topology_.slot_of(map.groups[other.value].replicas.front()));
      }
      if (siblings.empty()) continue;
      const auto to = better_shard_for_window(loads_, replica, {.siblings = siblings});
      if (to && loads_.has_room(*to, bytes_of(replica))) return Move{replica.group, topology_.entry_of(*to)};
    }
    return std::nullopt;
  }

  std::optional<Move> recreate(engine::GroupId group) {
    const auto to = loads_.best(group, 0, [](uint32_t) { return true; });
    if (!to) return std::nullopt;
    loads_.add({group, *to}, 0);
    return Move{group, topology_.entry_of(*to)};
  }

 private:
  uint64_t bytes_of(Replica replica) const { return copy_bytes_[replica.group.value]; }

  Topology topology_;
  ShardLoads loads_;
  std::vector<uint64_t> copy_bytes_;
  std::vector<Replica> movable_;
};

}  // namespace

Result<std::optional<Move>> next_move(const ClusterMap& map, const Load& load) {
  Balancer balancer(map, load);
  auto eviction = balancer.evict();
  if (eviction && *eviction) return eviction;
  if (const auto move = balancer.balance()) return move;
  if (const auto move = balancer.separate_window_parts()) return move;
  return eviction;
}

Result<std::vector<Move>> homes_after_loss(const ClusterMap& map, const Load& load, const Id128& lost) {
  Load rest{.shards = load.shards, .group_bytes = padded(load.group_bytes, map)};
  std::erase_if(rest.shards, [&](const Load::Shard& shard) {
    const DeviceEntry* device = map.find_device(shard.place.device);
    return device == nullptr || device->id == lost || device->draining || !shard.healthy;
  });
  if (rest.shards.empty()) return Error(Errc::no_space, "there is no other device that accepts writes: add one first");
  std::vector<engine::GroupId> groups;
  for (uint32_t group = 0; group < map.group_count(); ++group) {
    if (map.groups[group].replicas.front().device != lost) continue;
    ASSERT(!map.groups[group].replicated() && !map.is_coded(engine::GroupId(group)));
    groups.emplace_back(group);
    rest.group_bytes[group] = 0;
  }
  Balancer balancer(map, rest);
  std::vector<Move> moves;
  for (const engine::GroupId group : groups) {
    const std::optional<Move> move = balancer.recreate(group);
    if (move) {
      moves.push_back(*move);
      continue;
    }
    return Error(Errc::no_space,
                 fmt::format("no other device has the class of pool '{0}': give it to one with 'cairn device set', or "
                             "run 'cairn pool set {0} --class any'",
                             name_of(map, map.groups[group.value].pool)));
  }
  return moves;
}

}  // namespace cairn::control
