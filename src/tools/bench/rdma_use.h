// RdmaUse: what nodes' metrics say about the transport between them. SRPC falls back to TCP by itself, so the setting
// srpc.rdma=auto proves nothing.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/status.h"

namespace cairn::bench {

// Sums over all nodes.
struct RdmaUse {
  uint64_t bytes = 0;  // by READ, WRITE and SEND
  uint64_t rdma_connections = 0;
  uint64_t tcp_connections = 0;  // that could use RDMA and don't
  uint64_t links_lost = 0;

  // Adds one node's metrics, in Prometheus's text format.
  void add(std::string_view metrics);
  bool all_on_rdma() const { return rdma_connections > 0 && tcp_connections == 0; }
};

// Whether RDMA carried a measurement in which at least `payload_bytes` went between nodes. The error says why not.
Result<void> check_carried_by_rdma(const RdmaUse& before, const RdmaUse& after, uint64_t payload_bytes);

}  // namespace cairn::bench
