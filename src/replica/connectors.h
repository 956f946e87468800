// Connectors: makes a way to a node's poll group: in-process to the own reactor, shared memory, RDMA or TCP elsewhere.
#pragma once

#include <cstdint>
#include <memory>

#include "control/cluster_map.h"
#include "srpc/transport.h"

namespace cairn::replica {

class Connectors {
 public:
  virtual ~Connectors() = default;
  virtual std::unique_ptr<srpc::Connector> make(const control::NodeEntry& node, uint16_t poll_group) = 0;
  // The node that this process is, if any.
  virtual Id128 own_node() const { return {}; }
};

}  // namespace cairn::replica
