// NvmfRdma: what a node needs to serve NVMe hosts over RDMA. Devices are opened once for all reactors, and know all of
// the node's memory: a volume's data comes from wherever its shard is.
//
//   process   NvmfRdma::open()
//   reactor   NvmfRdmaPart(...), open()         each; then listen() on one
//             close_listener() ─ the NVMe server stops ─ close()
#pragma once

#include <memory>
#include <vector>

#include "gateway/nvmf/rdma/rdma_group.h"
#include "gateway/nvmf/rdma/rdma_listener.h"
#include "gateway/nvmf/server.h"
#include "gateway/nvmf/server_group.h"
#include "node/config/settings.h"
#include "node/reactors/part_base.h"
#include "reactor/address.h"
#include "srpc/rdma/connection_manager.h"
#include "srpc/rdma/device.h"

namespace cairn::node {

class NvmfRdma {
 public:
  // Null where hosts can't come over RDMA: it is off, there is no device, or `at` is a loopback address, which none
  // has. What doesn't work is logged.
  static std::unique_ptr<NvmfRdma> open(const NodeSettings& settings, const Address& at, const Platform& platform);

  srpc::rdma::ConnectionManager& manager() const { return *manager_; }
  const std::vector<std::unique_ptr<srpc::rdma::Device>>& devices() const { return devices_; }

 private:
  NvmfRdma() = default;

  std::unique_ptr<srpc::rdma::ConnectionManager> manager_;
  std::vector<std::unique_ptr<srpc::rdma::Device>> devices_;
};

// A reactor's share.
class NvmfRdmaPart {
 public:
  NvmfRdmaPart(const NvmfRdma& shared, Reactor& reactor, mem::Pool& pool, Registry& registry, nvmf::Server& server,
               nvmf::ServerGroup& servers)
      : group_({.reactor = reactor,
                .pool = pool,
                .registry = registry,
                .manager = shared.manager(),
                .devices = shared.devices()},
               server),
        listener_(reactor, shared.manager(), servers, server.options().limits) {}

  // On the reactor's thread. What doesn't work is logged, and the node goes on without it.
  void open();
  void listen(const Address& at);
  void close_listener() { listener_.close(); }
  void close() { group_.close(); }

 private:
  nvmf::RdmaGroup group_;
  nvmf::RdmaListener listener_;
};

}  // namespace cairn::node
