// Which shard of a node suits a replica of a gathered window. The groups of such a window are to use different reactors
// and shards, since that is what its width is for.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "control/shard_loads.h"

namespace cairn::control {

struct WindowPlaces {
  std::span<const Slot> siblings{};  // the replicas of the window's other groups
  std::optional<Slot> leader{};      // of a follower's group: like reactors replicate without a hand-over
  ShardLoads::DeviceFilter allowed{};
};

// None: no shard of the node has ample room.
std::optional<Slot> shard_for_window(const ShardLoads& loads, engine::GroupId group, uint32_t node,
                                     const WindowPlaces& places);

// A shard of the replica's node with fewer siblings, or with as many and much more space.
std::optional<Slot> better_shard_for_window(const ShardLoads& loads, ShardLoads::Replica replica,
                                            const WindowPlaces& places);

}  // namespace cairn::control
