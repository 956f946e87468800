// VolumeFront: where hosts reach volumes on one reactor, by NVMe over Fabrics and iSCSI.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/metrics.h"
#include "base/rng.h"
#include "block/exports.h"
#include "block/write_order.h"
#include "gateway/iscsi/peers.h"
#include "gateway/iscsi/server.h"
#include "gateway/nvmf/dh_queue.h"
#include "gateway/nvmf/server.h"
#include "gateway/nvmf/server_group.h"
#include "mem/pool.h"
#include "node/config/settings.h"
#include "node/network/front.h"
#include "node/network/ports.h"
#include "node/reactors/part_base.h"
#include "node/volumes/nvmf_rdma.h"
#include "reactor/network.h"
#include "reactor/offload.h"
#include "reactor/worker.h"

namespace cairn::node {

// Who may come from where, and what hosts are told about where we are.
struct VolumeAccess {
  std::vector<Network> open_networks{};  // of volumes.open_networks
  Address public_nvmf{};                 // public_address() of the port; not valid: none
  Address public_iscsi{};

  // `nvmf`, `iscsi`: where they listen. Errors: invalid_argument.
  static Result<VolumeAccess> of(const NodeSettings& settings, const Address& nvmf, const Address& iscsi);
  // What hosts of other gateways are told of this one. `own`: of this machine, for ports that stand for all of its
  // addresses, which tell nobody anything; not valid, or of another family: those aren't told.
  block::Gateway gateway(uint16_t number, const Address& nvmf, const Address& iscsi, const Address& own) const;
};

class VolumeFront {
 public:
  // What all fronts of a process share; outlives them.
  struct Shared {
    const NodeSettings& settings;
    VolumeAccess access{};
    uint16_t gateway = 1;                   // block::Gateway
    nvmf::ServerGroup nvmf;                 // knows all reactors before they run
    std::unique_ptr<NvmfRdma> nvmf_rdma{};  // null: no hosts over RDMA
    // Only one, and none of the node's helpers: strangers can keep it busy, and metadata must not wait for them.
    std::unique_ptr<OffloadPool> dh_thread = std::make_unique<OffloadPool>("cairn-dh", 1);
    std::shared_ptr<block::WriteOrder> write_order = std::make_shared<block::WriteOrder>();
  };

  // Before the reactor runs. All outlive the front.
  VolumeFront(Shared& shared, PartBase& part, block::Exports& exports);

  // Another reactor's. Before any of them runs.
  void add_peer(Worker& worker, VolumeFront& front) { iscsi_peers_.add(worker, front.iscsi_.server()); }

  // The rest: on the reactor's thread. `service`: nvmf or iscsi.
  Result<void> open(Service service, const Address& at);
  // NVMe over RDMA for all fronts, when each is open.
  void listen_rdma(const Address& at);
  // Before open(): ports are only noted, and opened by release(). A host that found no targets would stop trying.
  void hold() { held_ = true; }
  // With the gateway's number. The first front last.
  Result<void> release(uint16_t gateway);
  Task<void> close(Duration grace);

 private:
  nvmf::DhThreads dh_helper_;
  Front<nvmf::Server> nvmf_;
  std::optional<NvmfRdmaPart> nvmf_rdma_;
  iscsi::ReactorPeers iscsi_peers_;
  Front<iscsi::Server> iscsi_;
  bool held_ = false;
  std::vector<std::pair<Service, Address>> held_ports_;
  std::optional<Address> held_rdma_;
};

}  // namespace cairn::node
