#include "control/media.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::control {

PoolId fallback_pool(const ClusterMap& map, PoolId coded, PoolId index) {
  ASSERT(coded.value < map.pools.size());
  ASSERT(index.value < map.pools.size());
  // SSDs that hold only the index are not sized for large objects, and all uploads stop when they are full.
  const bool has_index_ssds =
      map.pools[index.value].device_class == kSsdClass && map.pools[coded.value].device_class != kSsdClass;
  if (!has_index_ssds) return index;
  const auto is_hard_disk = [](const DeviceEntry& device) { return device.device_class == kHddClass; };
  const PoolEntry& pool = map.pools[kDefaultPool.value];
  const bool has_hard_disks =
      pool.device_class.empty() ? std::ranges::any_of(map.devices, is_hard_disk) : pool.device_class == kHddClass;
  const ReplicaRule offered = map.rule_of(kDefaultPool);
  const ReplicaRule needed = map.rule_of(index);
  const bool protects_as_well = offered.replicas >= needed.replicas && offered.domain >= needed.domain;
  return has_hard_disks && protects_as_well ? kDefaultPool : index;
}

}  // namespace cairn::control
