// The pools of a new single node that is to survive the loss of disks: objects are coded, and the rest is replicated.
// They are part of its first map, so no write is ever unprotected, and a crash leaves all of them or none.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cluster/report.h"
#include "control/cluster_map.h"

namespace cairn::cluster {

struct Protection {
  // How many devices may fail. None: one for volumes and files, and for objects what suits the number of devices.
  std::optional<uint32_t> failures{};

  // Of the default pool, and so the fewest devices that will do.
  uint32_t replicas() const { return 2 * failures.value_or(1) + 1; }
};

// `map` has only the default pool, and has never been used. `shards` gives their sizes. Errors: as create_pool().
Result<control::ClusterMap> with_first_pools(control::ClusterMap map, std::vector<ShardReport> shards,
                                             Protection protection);
// What the result survives, and where its indexes are, as sentences for the log.
std::vector<std::string> describe_first_pools(const control::ClusterMap& map);

}  // namespace cairn::cluster
