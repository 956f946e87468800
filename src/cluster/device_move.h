// The changes of the map that give a device to another node.
#pragma once

#include <cstdint>

#include "cluster/survey.h"
#include "control/cluster_map.h"

namespace cairn::cluster {

// Whether all groups can spare the replicas that the move drops. Errors: condition_failed.
Result<void> check_device_move(const Survey& survey, Id128 device, Id128 node);

// Returns the number of groups that still have a replica both on the device and on the node. With none, the device
// is the node's afterwards. `map` has its next epoch.
uint32_t advance_device_move(control::ClusterMap& map, Id128 device, Id128 node);
// Keeps the device's replicas that were marked as leaving after the map `before`. `map` has its next epoch.
void cancel_device_move(control::ClusterMap& map, const control::ClusterMap& before, Id128 device);

}  // namespace cairn::cluster
