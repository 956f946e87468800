// Which writes to a full shard may wait for the balancer (docs/design/placement.md).
#pragma once

#include "control/cluster_map.h"
#include "engine/placement_hash.h"

namespace cairn::replica {

inline bool may_wait_for_room(const control::ClusterMap& map, const engine::ChunkId& chunk) {
  // In a cluster, a narrow volume may have filled the shard for the other volumes, files and objects on it.
  return map.is_cluster() || engine::window_of(chunk).has_value();
}

}  // namespace cairn::replica
