// Tells a device from an outdated copy of it, by the journal positions in the data directory. In a cluster,
// cluster::Witness stores them.
#pragma once

#include "control/cluster_map.h"
#include "node/devices/device_setup.h"
#include "node/services/node_context.h"

namespace cairn::node {

// Does nothing in a cluster. A device that is missing or has failed keeps its last position. One call at a time.
Task<void> store_journal_positions(const NodeContext& node, const control::ClusterMap& map);

// 0: none is stored. Blocks.
uint64_t stored_journal_position(const DataDirectory& directory, Id128 device);

// Must precede every write to the device. In a cluster a device with redundant data passes, because its replicas
// abstain and catch up. Errors: invalid_argument.
Task<Result<void>> check_not_outdated(const DeviceSetup& setup, const engine::DiskFile& disk, engine::DeviceInfo info,
                                      uint64_t stored_position);

}  // namespace cairn::node
