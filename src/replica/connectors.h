// Connectors: makes a way to a node's poll group: in-process to the own reactor, shared memory, RDMA or TCP elsewhere.
#pragma once

#include <cstdint>
#include <memory>

#include "control/cluster_map.h"
#include "srpc/channel.h"
#include "srpc/transport.h"

namespace cairn::replica {

// Each kind has its own connections, so that one that waits for memory or credits does not hold up the others.
enum class Traffic : uint8_t { requests, replication, heartbeats };

class Connectors {
 public:
  virtual ~Connectors() = default;
  virtual std::unique_ptr<srpc::Connector> make(const control::NodeEntry& node, uint16_t poll_group) = 0;
  // The same, over a connection that other reactors may use too (srpc/relay/relay.h). Adjusts the channel's options.
  virtual std::unique_ptr<srpc::Connector> make_shared(const control::NodeEntry& node, Traffic /*traffic*/,
                                                       srpc::ChannelOptions& options) {
    return make(node, options.poll_group);
  }
  // The node that this process is, if any.
  virtual Id128 own_node() const { return {}; }
};

}  // namespace cairn::replica
