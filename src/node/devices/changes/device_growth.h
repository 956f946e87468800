// DeviceGrowth: a device that has been enlarged gets more shards, of the size that its others have.
//
//   new shards formatted ──► the header has them ──► the cluster map has them ──► the device is opened again
//
// A device is opened with as many shards as the map says, so until then nothing is stored in the new ones, and after a
// crash all steps are repeated. An only shard is extended instead, which changes nothing but the header.
//
// Invariant: the map never names a shard that the device's header lacks.
#pragma once

#include <string>

#include "node/devices/device_set.h"

namespace cairn::node {

class DeviceGrowth {
 public:
  DeviceGrowth(const NodeContext& node, NodeMap& map, DeviceSet& devices) : node_(node), map_(map), devices_(devices) {}

  // Both with the set locked. They replace the OwnDevice of a device that grows.
  Task<void> grow_enlarged_devices();
  // For `cairn device add` of a device that is in use.
  Task<Result<admin::DeviceAdded>> add_again(OwnDevice* device, std::string path);

 private:
  Task<Result<void>> grow(OwnDevice* device);
  Task<Result<void>> extend_shard(OwnDevice* device, uint64_t bytes);
  Task<Result<void>> reopen(OwnDevice* device);

  const NodeContext& node_;
  NodeMap& map_;
  DeviceSet& devices_;
  Time next_growth_{};  // after a failure
};

}  // namespace cairn::node
