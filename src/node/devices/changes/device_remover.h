// DeviceRemover: `cairn device drain` and `cairn device remove`.
//
//   drain    draining in the cluster map ─► its groups move to other devices
//   remove   empty ─► out of the cluster map ─► shards closed ─► erased ─► forgotten
//            dead, and its data given up ─► its groups begin anew elsewhere (lost_groups.h) ─► the same
//
// Invariant: a device is erased only after it has left the map. After a crash in between, the next start forgets it,
// and DeviceEraser reports it.
#pragma once

#include <string>
#include <vector>

#include "node/devices/changes/device_eraser.h"
#include "node/devices/changes/lossy_drain.h"
#include "node/devices/device_set.h"
#include "node/devices/health/corruption_watch.h"
#include "node/devices/health/usage_records.h"

namespace cairn::node {

class DeviceRemover {
 public:
  DeviceRemover(const NodeContext& node, NodeMap& map, DeviceSet& devices, const UsageRecords& usage,
                LossyDrain& lossy_drain, CorruptionWatch& corruption, DeviceEraser& eraser)
      : node_(node),
        map_(map),
        devices_(devices),
        usage_(usage),
        lossy_drain_(lossy_drain),
        corruption_(corruption),
        eraser_(eraser) {}

  Task<Result<void>> drain(Id128 device, bool on);
  // `lost`: also if it holds data that has no other copy and can't be read.
  Task<Result<admin::DeviceRemoved>> remove(Id128 device, bool lost);

 private:
  Task<Result<void>> wait_until_erasable(Id128 device, std::string path);
  Task<Result<void>> check_loss(Id128 device, std::string path, bool lost);
  Task<Result<void>> leave_map(Id128 device, bool discards_groups);
  Task<Result<void>> give_up_groups(Id128 device);
  // With the keys that `own` has, or without it those in the data directory.
  Task<Result<void>> recreate_groups(Id128 device, const OwnDevice* own, std::vector<control::Move> homes);
  // Until the groups do without the replicas on a device that has failed.
  Task<Result<void>> give_up_replicas(Id128 device, std::string path, bool lost);
  // For a device that has left the map, so errors are only logged. Returns whether it is erased.
  Task<admin::DeviceRemoved> release(control::DeviceEntry entry, std::string path, bool erases);

  const NodeContext& node_;
  NodeMap& map_;
  DeviceSet& devices_;
  const UsageRecords& usage_;
  LossyDrain& lossy_drain_;
  CorruptionWatch& corruption_;
  DeviceEraser& eraser_;
};

}  // namespace cairn::node
