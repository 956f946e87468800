// Balance: which group of a single node should move where, so that shards fill evenly and each pool is on its devices.
// One move at a time: whoever does it asks again with what has changed. Deterministic. Redundant groups are left to
// the planner.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/status.h"
#include "control/cluster_map.h"

namespace cairn::control {

// What the shards and groups of one node are like now.
struct Load {
  struct Shard {
    ReplicaEntry place;
    uint64_t total_bytes = 0;
    uint64_t free_bytes = 0;  // for clients: without the reserve
    bool healthy = true;      // takes writes
  };
  std::vector<Shard> shards{};
  std::vector<uint64_t> group_bytes{};  // by group: what it takes on its device. May be shorter
  // By group, and maybe shorter: what a copy takes at least, where that is known to be more.
  std::vector<uint64_t> copy_bytes{};
  std::vector<bool> pinned{};            // by group: can't move now. May be shorter
  std::vector<uint64_t> narrow_bytes{};  // by group: its part of narrow volumes. May be shorter
};

struct Move {
  engine::GroupId group;
  ReplicaEntry to;

  bool operator==(const Move&) const = default;
};

// None: nothing to do. Groups on draining devices and on devices of the wrong class come first; then the most loaded
// shard gives to the least loaded one (shard_loads.h); then the groups of a window go to different shards. Errors:
// no_space (a group must leave its device and fits nowhere).
Result<std::optional<Move>> next_move(const ClusterMap& map, const Load& load);

// Where the groups of a device go that is lost with all their data: evenly onto the healthy shards of devices that are
// not drained and have the pool's class. Errors: no_space (there is none).
Result<std::vector<Move>> homes_after_loss(const ClusterMap& map, const Load& load, const Id128& lost);

}  // namespace cairn::control
