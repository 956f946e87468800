#include "control/window_shards.h"

#include <tuple>

namespace cairn::control {
namespace {

constexpr double kWindowShardTolerance = 0.15;

// It counts pairs, so each move to a less crowded shard lowers the window's sum, and moves end.
uint32_t crowding(const Topology& topology, Slot slot, std::span<const Slot> siblings) {
  uint32_t count = 0;
  for (const Slot other : siblings) {
    if (topology.node_of(other) == topology.node_of(slot) && topology.reactor_of(other) == topology.reactor_of(slot))
      count += other == slot ? 2 : 1;
  }
  return count;
}

}  // namespace

std::optional<Slot> shard_for_window(const ShardLoads& loads, engine::GroupId group, uint32_t node,
                                     const WindowPlaces& places) {
  const Topology& topology = loads.topology();
  std::optional<std::tuple<uint32_t, bool, double, Slot>> best;
  for (const Slot slot : loads.ample_shards(group, node, places.allowed)) {
    const bool is_unlike = places.leader && topology.reactor_of(slot) != topology.reactor_of(*places.leader);
    const std::tuple rank(crowding(topology, slot, places.siblings), is_unlike, loads.load({group, slot}), slot);
    if (!best || rank < *best) best = rank;
  }
  return best ? std::optional(std::get<Slot>(*best)) : std::nullopt;
}

std::optional<Slot> better_shard_for_window(const ShardLoads& loads, ShardLoads::Replica replica,
                                            const WindowPlaces& places) {
  const Topology& topology = loads.topology();
  const auto best = shard_for_window(loads, replica.group, topology.node_of(replica.slot), places);
  if (!best || best == replica.slot) return std::nullopt;
  const uint32_t here = crowding(topology, replica.slot, places.siblings);
  const uint32_t there = crowding(topology, *best, places.siblings);
  if (there != here) return there < here ? best : std::nullopt;
  return !loads.is_negligible(replica.group) && loads.gain_within_node(replica, *best) > kWindowShardTolerance
             ? best
             : std::nullopt;
}

}  // namespace cairn::control
