// MissingDeviceSearch: looks for missing devices at their last paths, and opens those that have returned. It backs off
// from a device that is there but broken, since each attempt to open one costs I/O.
//
// Invariant: poll() opens no device before the time in its `backoffs_`.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "node/devices/device_set.h"

namespace cairn::node {

class MissingDeviceSearch {
 public:
  MissingDeviceSearch(const NodeContext& node, DeviceSet& devices) : node_(node), devices_(devices) {}

  // These two with the set locked.
  Task<void> poll();
  // None: no missing device is at `path`.
  Task<Result<std::optional<admin::DeviceAdded>>> take_back_from(std::string path);

  // poll() leaves the device alone until then.
  void postpone(Id128 device, Time until) { backoffs_[device].next_attempt = until; }

 private:
  struct Backoff {
    Time next_attempt{};
    Duration pause = seconds(1);
  };

  const NodeContext& node_;
  DeviceSet& devices_;
  std::map<Id128, Backoff> backoffs_;
};

}  // namespace cairn::node
