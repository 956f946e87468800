#include "cluster/media_classes.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "cluster/planner/places.h"
#include "control/topology.h"

namespace cairn::cluster {

bool has_mixed_media(const control::ClusterMap& map) {
  const auto has = [&map](const std::string& name) {
    return std::ranges::count(map.devices, name, &control::DeviceEntry::device_class) > 0;
  };
  return has(kHddClass) && has(kSsdClass);
}

void settle_media_classes(control::ClusterMap& map, size_t first_new) {
  if (has_mixed_media(map)) return;
  for (control::DeviceEntry& device : std::span(map.devices).subspan(first_new)) {
    const bool is_selected = std::ranges::count(map.pools, device.device_class, &control::PoolEntry::device_class) > 0;
    if (!is_selected) device.device_class.clear();
  }
}

std::string advice_for_ssds(const control::ClusterMap& map, control::PoolId index) {
  const control::PoolEntry& pool = map.pools[index.value];
  const bool uses_hard_disks = pool.device_class.empty() || pool.device_class == kHddClass;
  // The default pool also holds volumes and files, which may not fit.
  if (index == control::kDefaultPool || !uses_hard_disks || !has_mixed_media(map)) return "";
  const auto is_ssd = [&map](uint32_t device) {
    return map.devices[device].device_class == kSsdClass && !map.devices[device].draining;
  };
  if (count_places(control::Topology(map), index, is_ssd) < map.replicas_of(index)) return "";
  return fmt::format(
      "pool '{0}' has indexes and small objects on hard disks; to move them to the SSDs: cairn pool set {0} --class "
      "ssd",
      pool.name);
}

}  // namespace cairn::cluster
