// DeviceAdder: `cairn device add`. The path may hold a device that is new, enlarged, missing, without its header, or
// another node's.
//
//   new device:  format ─► listed in the data directory ─► shards open ─► in the cluster map ─► groups move to it
//
// Invariant: a device with Cairn's data is formatted only on request, and never while the map lists it. A crash before
// the map has a new device leaves one that nobody knows, which the next add formats on request.
#pragma once

#include <memory>
#include <string>

#include "node/devices/changes/device_eraser.h"
#include "node/devices/changes/device_growth.h"
#include "node/devices/changes/device_moves.h"
#include "node/devices/device_set.h"
#include "node/devices/hardware/shared_disk_watch.h"
#include "node/devices/health/wipe_detector.h"
#include "node/salvage/device_salvager.h"

namespace cairn::node {

class DeviceAdder {
 public:
  DeviceAdder(const NodeContext& node, NodeMap& map, DeviceSet& devices, MissingDeviceSearch& search,
              DeviceGrowth& growth, DeviceMoves& moves, WipeDetector& wipes, const DeviceSalvager& salvager,
              SharedDiskWatch& shared_disks, DeviceEraser& eraser)
      : node_(node),
        map_(map),
        devices_(devices),
        search_(search),
        growth_(growth),
        moves_(moves),
        wipes_(wipes),
        salvager_(salvager),
        shared_disks_(shared_disks),
        eraser_(eraser) {}

  Task<Result<admin::DeviceAdded>> add(std::string path, bool format);

 private:
  Task<Result<void>> close_if_replugged(std::string path);
  // Returns a warning, or "".
  Task<Result<std::string>> check_separate_disk(std::string path, std::string disk);
  Task<Result<std::unique_ptr<OwnDevice>>> prepare(std::string path, bool format);
  Task<Result<admin::DeviceAdded>> add_new(std::string path, bool format);
  Task<void> undo_add(Id128 device);

  const NodeContext& node_;
  NodeMap& map_;
  DeviceSet& devices_;
  MissingDeviceSearch& search_;
  DeviceGrowth& growth_;
  DeviceMoves& moves_;
  WipeDetector& wipes_;
  const DeviceSalvager& salvager_;
  SharedDiskWatch& shared_disks_;
  DeviceEraser& eraser_;
};

}  // namespace cairn::node
