// DeviceRebuilder: with redundancy, rebuilds a device in place whose journal or metadata store is corrupt beyond
// repair.
//
//   the other replicas have everything ──► marked, draining, its replicas leaving ──► no group lists it
//     ──► shards and store formatted ──► not draining: the controller gives it new replicas
//
// Invariant: nothing is erased while a group lists the device. The mark tells this drain from an operator's, also after
// a restart.
#pragma once

#include <map>
#include <string>

#include "node/devices/device_set.h"
#include "node/devices/health/missing_device_search.h"

namespace cairn::node {

class DeviceRebuilder {
 public:
  DeviceRebuilder(const NodeContext& node, NodeMap& map, DeviceSet& devices, MissingDeviceSearch& search)
      : node_(node), map_(map), devices_(devices), search_(search) {}

  // Until the node stops.
  Task<void> run();
  // Why its rebuild waits; empty: it doesn't.
  std::string obstacle_of(Id128 device) const;

 private:
  struct Rebuild {
    Time next_try{};
    std::string obstacle{};
    bool was_closed = false;  // by the rebuild, while it was still readable
  };

  Task<Result<void>> verify_store_again(Id128 device);
  Task<bool> is_corrupt(Id128 device);
  Task<Result<void>> advance_rebuild(Id128 device, Rebuild* rebuild);
  Task<Result<void>> begin_rebuild(Id128 device, Rebuild* rebuild);
  Task<Result<void>> follow_sets(Id128 device, Rebuild* rebuild);
  Task<void> close_for_rebuild(Id128 device);
  Task<Result<void>> reopen_for_audits(Id128 device);
  Task<Result<void>> reformat(Id128 device);

  const NodeContext& node_;
  NodeMap& map_;
  DeviceSet& devices_;
  MissingDeviceSearch& search_;
  std::map<Id128, Rebuild> rebuilds_;
};

}  // namespace cairn::node
