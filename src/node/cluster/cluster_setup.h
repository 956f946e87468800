// The cluster map of a node on its own.
#pragma once

#include <optional>
#include <vector>

#include "cluster/first_pools.h"
#include "control/map_store.h"
#include "node/devices/own_device.h"
#include "node/directory/data_directory.h"
#include "reactor/task.h"

namespace cairn::node {

// Errors: condition_failed (the node was removed), corrupt (the map isn't about this cluster and node).
Result<void> check_own_map(const control::ClusterMap& map, const Identity& identity);
// Of a single node. Forms its map when there is none, with `groups` or enough for its devices. Where this start differs
// from what the map says about this node (its address, its number of poll groups), a newer map is kept first.
Task<Result<control::ClusterMap>> join_map(control::MapStore& maps, std::optional<control::ClusterMap> stored,
                                           Id128 cluster, control::NodeEntry self, const OwnDevices& devices,
                                           std::optional<uint64_t> groups,
                                           std::optional<cluster::Protection> protection);
// As a map is to have them, not yet numbered, and with their media as their class. Blocks.
std::vector<control::DeviceEntry> entries_of(const OwnDevices& devices, Id128 node);
// What the map says about a node's devices.
std::vector<control::DeviceEntry> devices_of(const control::ClusterMap& map, Id128 node);

}  // namespace cairn::node
