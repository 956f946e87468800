// LeaderTracker: finds out for the volume manager which gateway's node leads each window.
//
// The map names only preferred leaders. So the tracker asks a group of a narrow volume when its entry has changed or
// its preferred node is absent, and then until that node leads it. A cluster at rest costs no message.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "block/catalog.h"
#include "block/targets/window_leaders.h"
#include "client/client.h"
#include "control/cluster_map.h"
#include "reactor/loop.h"

namespace cairn::block {

// `gateways` has the gateway of each group's leader, or 0. A window gets the one that leads more than half of it.
WindowLeaders find_window_leaders(const control::ClusterMap& map, std::span<const uint16_t> gateways);

class LeaderTracker {
 public:
  using NodeGateways = std::map<Id128, uint16_t>;  // of the nodes that serve volumes

  // Both outlive the tracker.
  LeaderTracker(Loop& loop, client::Client& client) : loop_(loop), client_(client) {}

  // One round of questions. The catalog is read before the first wait. None: nothing has changed.
  Task<std::optional<WindowLeaders>> poll(const Catalog* catalog, NodeGateways gateways, CancelToken cancel);

 private:
  struct Group {
    uint64_t epoch = 0;  // of its entry
    Id128 preferred{};
    Id128 leader{};
    bool confirmed = false;  // The preferred node has been seen to lead it.
    bool in_transition = false;
    bool has_volumes = false;
  };

  void read_map();
  void read_catalog(const Catalog& catalog);
  Task<void> ask(uint32_t number, CancelToken cancel);

  Loop& loop_;
  client::Client& client_;
  std::vector<Group> groups_;  // by number, as of map_epoch_
  uint64_t map_epoch_ = 0;
  NodeGateways gateways_;
  size_t volume_count_ = 0;
  uint32_t next_asked_ = 0;
  bool changed_ = false;
};

}  // namespace cairn::block
