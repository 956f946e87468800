// DeviceMoves: moves a self-contained device to another node of its cluster.
//
//   replicas of groups that the new node has too: marked as leaving ──► the controller has dropped them
//     ──► one map gives the device to the new node ──► both nodes follow that map
//
// The other replicas keep their member numbers and logs, so for their groups it is a restart at another address.
//
// Invariant: a node serves a device only after the map has given it to that node.
#pragma once

#include <optional>
#include <string>

#include "node/devices/device_set.h"
#include "node/devices/health/missing_device_search.h"

namespace cairn::node {

class DeviceMoves {
 public:
  DeviceMoves(const NodeContext& node, NodeMap& map, DeviceSet& devices, MissingDeviceSearch& search)
      : node_(node), map_(map), devices_(devices), search_(search) {}

  // All with the set locked.

  // None: no device of another node of this cluster is there.
  Task<Result<std::optional<Id128>>> find_movable(std::string path);
  Task<Result<admin::DeviceAdded>> move_here(Id128 device, std::string path);
  // Drops the devices that the map has given to other nodes, and expects those that it has given to this one.
  Task<void> follow_moves();

 private:
  const NodeContext& node_;
  NodeMap& map_;
  DeviceSet& devices_;
  MissingDeviceSearch& search_;
};

}  // namespace cairn::node
