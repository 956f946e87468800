// When groups are split. The same rules serve a single node and a cluster.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "control/cluster_map.h"
#include "control/group_usage.h"

namespace cairn::control {

// The child of the group's last split.
std::optional<engine::GroupId> latest_child(const ClusterMap& map, engine::GroupId group);

struct SplitLoad {
  struct Shard {
    ReplicaEntry place;
    uint64_t total_bytes = 0;
    uint64_t used_bytes = 0;
  };
  std::vector<Shard> shards{};
  // By group.
  std::vector<uint64_t> group_bytes{};
  std::vector<bool> ready{};  // all its replicas are in sync, and neither a move nor a split of it is in flight
  // By group, or empty.
  std::vector<GroupUsage> usage{};
  std::vector<bool> ready_if_urgent{};  // as `ready`, but some replicas may be absent

  uint64_t busy_load = UINT64_MAX;  // the volumes of a group with more are separated
  bool repairing = false;           // only groups with narrow volumes are split, since they can fill a shard quickly
};

struct Cut {
  engine::GroupId group;
  uint32_t first_hash = 0;  // of the child
  bool widens = false;      // it is made for a window with narrow volumes

  bool operator==(const Cut&) const = default;
};

// The groups to split next: those whose pool has too few groups for its shards or nodes, those that are too large
// or too busy, and those of windows that are to be wider. The groups of a set come together, in the
// order of their positions.
std::vector<Cut> groups_to_split(const ClusterMap& map, const SplitLoad& load);

// Also forgets the widths that are reached. The caller raises the epoch.
void apply_cuts(ClusterMap& map, const std::vector<Cut>& cuts);

}  // namespace cairn::control
