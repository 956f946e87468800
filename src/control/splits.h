// When groups are split. The same rules serve a single node and a cluster.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "control/cluster_map.h"

namespace cairn::control {

// The child of the group's last split.
std::optional<engine::GroupId> latest_child(const ClusterMap& map, engine::GroupId group);

struct SplitLoad {
  struct Shard {
    ReplicaEntry place;
    uint64_t total_bytes = 0;
  };
  std::vector<Shard> shards{};
  // By group.
  std::vector<uint64_t> group_bytes{};
  std::vector<bool> ready{};  // all its replicas are in sync, and neither a move nor a split of it is in flight
};

// The groups to split next: those whose pool has too few groups for its shards or nodes, and those that are too large.
// None in format 1. The groups of a set come together, in the order of their positions.
std::vector<engine::GroupId> groups_to_split(const ClusterMap& map, const SplitLoad& load);

}  // namespace cairn::control
