// UsageRecords: stores how much data each device holds, so that the node can say what is lost with a missing one.
//
// Invariant: `noted_bytes_` holds only values that the store has accepted.
#pragma once

#include <map>
#include <optional>

#include "node/devices/device_set.h"

namespace cairn::node {

class UsageRecords {
 public:
  UsageRecords(kv::OrderedStore& store, const DeviceSet& devices) : store_(store), devices_(devices) {}

  Task<void> update();
  // None: nothing is recorded.
  Task<std::optional<uint64_t>> last_bytes_of(Id128 device) const;

 private:
  kv::OrderedStore& store_;
  const DeviceSet& devices_;
  std::map<Id128, uint64_t> noted_bytes_;
};

}  // namespace cairn::node
