// The changes of the map that give a device to another node.
#pragma once

#include <cstdint>

#include "control/cluster_map.h"

namespace cairn::cluster {

// Returns the number of groups that still have a replica both on the device and on the node. With none, the device
// is the node's afterwards. `map` has its next epoch.
uint32_t advance_device_move(control::ClusterMap& map, Id128 device, Id128 node);

}  // namespace cairn::cluster
