// DeviceKeeper: runs the jobs that watch and change the devices, and reports their state. On reactor 0, like the admin
// API that asks for it.
#pragma once

#include <string>
#include <vector>

#include "node/devices/changes/device_adder.h"
#include "node/devices/changes/device_remover.h"
#include "node/devices/device_set.h"
#include "node/devices/hardware/hardware_monitor.h"
#include "node/devices/hardware/shared_disk_watch.h"
#include "node/devices/health/wipe_detector.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "reactor/scope.h"

namespace cairn::node {

class DeviceKeeper final : public NodeService {
 public:
  DeviceKeeper(const NodeContext& node, NodeMap& map, DeviceSet& devices) : node_(node), map_(map), devices_(devices) {}

  Task<Result<void>> start() override;
  Task<void> stop() override;

  DeviceAdder& adder() { return adder_; }
  DeviceRemover& remover() { return remover_; }
  CorruptionWatch& corruption() { return corruption_; }
  Task<Result<void>> salvage(std::string path);
  const admin::SalvageStatus& salvage_status() const { return salvager_.status(); }
  Task<Result<admin::DeviceCheck>> check(Id128 device);

  // Without their shards, which the parts know.
  std::vector<admin::DeviceStatus> status() const;
  // In the metadata stores of all devices.
  uint64_t store_bytes() const;
  void add_metrics(std::vector<Registry::Source>& sources) const { devices_.metrics().add_sources(sources); }

 private:
  void log_missing(const MissingDevice& gone) const;
  Task<void> update_encryption();
  // Each has a task of its own, since a change of devices may hold the lock for long.
  Task<void> watch_latencies();
  Task<void> watch_devices();
  Task<void> watch_missing();
  Task<void> watch_corruption();

  const NodeContext& node_;
  NodeMap& map_;
  DeviceSet& devices_;
  MissingDeviceSearch search_{node_, devices_};
  UsageRecords usage_{map_.control_store(), devices_};
  WipeDetector wipes_{node_, map_, devices_};
  DeviceRebuilder rebuilder_{node_, map_, devices_, search_};
  CorruptionWatch corruption_{node_, map_, devices_, rebuilder_};
  DeviceSalvager salvager_{node_.storage(), node_.helpers};
  DeviceGrowth growth_{node_, map_, devices_};
  DeviceMoves moves_{node_, map_, devices_, search_};
  SharedDiskWatch shared_disks_{node_, devices_};
  DeviceEraser eraser_{node_, map_};
  DeviceAdder adder_{node_, map_, devices_, search_, growth_, moves_, wipes_, salvager_, shared_disks_, eraser_};
  LossyDrain lossy_drain_{node_, map_, devices_};
  DeviceRemover remover_{node_, map_, devices_, usage_, lossy_drain_, corruption_, eraser_};
  HardwareMonitor hardware_{node_, map_, devices_};
  Scope scope_{node_.home()};
};

}  // namespace cairn::node
