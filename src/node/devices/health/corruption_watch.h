// CorruptionWatch: reports what the scrubs of the metadata stores and of the data directory have found.
//
// Invariant: `raised_` holds exactly the alarms that this class has raised and not cleared.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/alarms.h"
#include "node/devices/device_set.h"
#include "node/devices/health/device_rebuilder.h"

namespace cairn::node {

class CorruptionWatch {
 public:
  CorruptionWatch(const NodeContext& node, NodeMap& map, DeviceSet& devices, const DeviceRebuilder& rebuilder)
      : node_(node), map_(map), devices_(devices), rebuilder_(rebuilder) {}

  // Before all else.
  void start_directory_scrubber();
  // Raises the alarms, and has the next start check a corrupt store of the data directory.
  Task<void> poll();
  void raise_alarms();
  // Clears the alarm about the pages that are repaired so far.
  void acknowledge_repairs(const OwnDevice& device);

  // Adds the metadata stores and the data directory to the report of the shards.
  void scrub(bool start, admin::ScrubReport& report);
  std::optional<Alarm> alarm_of(const OwnDevice& device) const;
  // What is corrupt, each with its cure.
  std::vector<std::string> describe() const;

 private:
  const NodeContext& node_;
  NodeMap& map_;
  DeviceSet& devices_;
  const DeviceRebuilder& rebuilder_;
  std::optional<kv::StoreScrubber> directory_scrubber_;
  std::map<std::string, Alarm> raised_;
  bool check_requested_ = false;
};

}  // namespace cairn::node
