// DeviceMetrics: the latencies and metrics of each device, over all reactors.
//
// Invariant: a device is listed as open or as missing, never as both, so no series is exported twice.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "admin/device_hardware.h"
#include "admin/node_view.h"
#include "node/devices/device_seat.h"
#include "node/devices/health/device_latency.h"

namespace cairn::node {

class DeviceMetrics {
 public:
  // The device and what its figures point to live until remove().
  void add_open(const OwnDevice& device, std::vector<DeviceSeat::Figures> figures);
  void add_missing(Id128 device);
  void remove(Id128 device);

  // Once a second.
  void sample();
  // Ignores a device that is not open.
  void set_smart(Id128 device, const admin::SmartStatus& smart);
  bool is_open(Id128 device) const { return watches_.contains(device); }

  void add_sources(std::vector<Registry::Source>& sources) const;
  // Sets its latencies, and why it is slow.
  void fill(admin::DeviceStatus& status) const;
  std::optional<std::string> slowness(Id128 device) const;

 private:
  struct Watch {
    Watch(const OwnDevice& own, std::vector<DeviceSeat::Figures> of_parts, const std::string& label);
    void sample();

    const OwnDevice& device;
    const std::vector<DeviceSeat::Figures> figures;
    // As clients see them, with queueing. The others are service times.
    DeviceLatency queued_reads;
    DeviceLatency queued_flushes;
    DeviceLatency reads;
    DeviceLatency durable_writes;
    DeviceLatency flushes;
    std::optional<std::string> slow;
    std::unique_ptr<Registry> registry;  // goes with the device
    Gauge& missing_gauge;
    Gauge& hung_gauge;
    Gauge& slow_gauge;
    Gauge& read_gauge;
    Gauge& flush_gauge;
    Counter& repaired_metadata;
    Gauge& corrupt_metadata;
    std::optional<Registry> smart;  // replaced with each report, so that an unknown value has no series
  };

  std::map<Id128, Watch> watches_;
  std::map<Id128, Registry> missing_;
};

}  // namespace cairn::node
