// NodeContext: what the process has prepared before it constructs any service. All of it outlives the services.
#pragma once

#include <atomic>

#include "base/rng.h"
#include "cluster/clock/quorum_clock.h"
#include "kv/rocks_store.h"
#include "node/config/settings.h"
#include "node/devices/hung_disks.h"
#include "node/directory/data_directory.h"
#include "node/directory/ready_file.h"
#include "node/machine/resources.h"
#include "node/reactors/parts.h"
#include "reactor/offload.h"

namespace cairn::node {

struct NodeContext {
  Id128 id() const { return directory.identity().node_id; }
  // The next five are for reactor 0.
  Reactor& home() const { return parts.home(); }
  StorageNode& storage() const { return parts.first().storage(); }
  Alarms& alarms() const { return storage().alarms(); }
  const control::ClusterMap& map() const { return storage().groups().map(); }
  // Runs a function that may block on a helper thread.
  template <typename Function>
  auto blocking(Function function) const {
    return offload(helpers, home(), std::move(function));
  }

  const NodeSettings& settings;
  const Machine& machine;
  DataDirectory& directory;
  const kv::RocksStore& store;  // of the data directory
  OffloadPool& helpers;
  HungDisks& hung_disks;
  cluster::QuorumClock& wall_clock;
  Rng& rng;  // for reactor 0
  Parts& parts;
  Endpoints& endpoints;              // each service adds its own when it starts
  const std::atomic<bool>& serving;  // from the end of the start to the beginning of the stop
};

}  // namespace cairn::node
