// The cluster format says which stored and sent formats the nodes may use. Only the operator raises it, once every node
// has a release that knows it. A running node has one of two: the previous release's, or the latest.
#pragma once

#include <cstdint>

#include "control/cluster_map.h"

namespace cairn::upgrade {

// The previous release's latest format. An older map is raised to it before any shard opens (migration.h).
inline constexpr uint32_t kPreviousFormat = control::kOldestMapFormat;
// It adds fingerprints of pages, and a single node encrypts its traffic with other machines.
inline constexpr uint32_t kLatestFormat = control::kNewestMapFormat;

// The cluster has taken the format step, so no program of the previous release is left.
inline bool is_stepped(const control::ClusterMap& map) { return map.format >= kLatestFormat; }

// The caller raises the epoch.
inline void take_step(control::ClusterMap& map) {
  map.format = kLatestFormat;
  if (!map.is_cluster()) map.encrypts_network = true;
}

}  // namespace cairn::upgrade
