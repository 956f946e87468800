// GatewayPart: one reactor's share of a gateway in a process of its own: hosts on one side, the nodes' SRPC on the
// other.
//
//   main thread   GatewayPart part(shared, i, arena.part(i, n));  part.worker().start(...)
//   its thread    open ─► listen ... ─► stop_serving ─► close       (by worker().call or ask)
//   main thread   part.worker().stop(), then destroy it
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/metrics.h"
#include "base/rng.h"
#include "base/status.h"
#include "block/cluster_gateway.h"
#include "block/leased_client.h"
#include "block/volume_host.h"
#include "block/volume_manager.h"
#include "client/srpc_client.h"
#include "cluster/links/client_watch.h"
#include "control/cluster_map.h"
#include "mem/arena.h"
#include "mem/home_mail.h"
#include "mem/pool.h"
#include "mem/zero_copy.h"
#include "node/config/settings.h"
#include "node/network/srpc_transports.h"
#include "node/volumes/volume_front.h"
#include "reactor/worker.h"
#include "srpc/key_ring.h"

namespace cairn::node {

class GatewayPart final : private block::CatalogKeeper {
 public:
  // What all parts share; outlives them.
  struct Shared {
    const NodeSettings& settings;
    const mem::Arena& arena;
    const srpc::rdma::Rails& rails;
    srpc::rdma::ConnectionManager& connection_manager;
    std::vector<srpc::SharedKey> cluster_keys;
    std::string key_file;
    Id128 gateway;  // its identity
    control::ClusterMap map;
    std::string node;  // where it is reached; what the map says may be an address of its own machine alone
    VolumeFront::Shared& volume_front;
    // Those of block::GatewayLink, from any part's reactor.
    std::function<Task<Result<void>>(Reactor& home, Id128 volume, block::ReservationCommand command, Time deadline)>
        reserve;
    std::function<Task<Result<void>>(Reactor& home, Id128 volume, Id128 relative, Time deadline)> join_family;
    std::function<void()> join_again;        // GatewayLink::join_again, from any thread
    std::function<void(Id128)> retire_name;  // ClusterGateway::retire_name, from any thread
  };
  static Result<std::unique_ptr<GatewayPart>> create(Shared& shared, uint32_t index, std::span<std::byte> memory);

  Worker& worker() { return worker_; }
  mem::Pool& pool() { return pool_; }
  Registry& registry() { return registry_; }
  SrpcTransports& transports() { return transports_; }
  const srpc::KeyRing* keys() const { return keys_ ? &*keys_ : nullptr; }
  // Before any of them runs.
  void add_peer(GatewayPart& other) { volume_front_.add_peer(other.worker_, other.volume_front_); }

  // The rest: on the worker's thread.
  Task<Result<void>> open();
  Task<Result<void>> listen(Service service, Address at);
  Task<Result<void>> listen_rdma(Address at);
  Task<Result<void>> run_volumes(block::VolumeHosts::Step step) { co_return co_await step(volumes_); }
  // As block::GatewayReactors has them.
  Task<Result<void>> begin(Id128 client);
  Task<Result<void>> lose();
  Task<Result<void>> bar();
  // For a ClusterGateway, when no GatewayLink is left. Nodes are reached where the map says from then on.
  Task<Result<void>> enter_cluster(control::ClusterMap map);
  Task<Result<void>> set_map(control::ClusterMap map);
  Task<Result<void>> run_leased(block::LeasedReactors::ReactorStep step) {
    co_return co_await step(volumes_, volume_client_);
  }
  client::SrpcClient& client() { return client_; }
  Task<Result<void>> stop_serving(Duration grace);
  Task<Result<void>> close();

 private:
  GatewayPart(Shared& shared, uint32_t index, std::span<std::byte> memory, std::unique_ptr<SystemRng> rng,
              std::unique_ptr<Registry> registry, std::unique_ptr<Reactor> reactor);
  Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, client::CallContext context) override;
  Task<Result<void>> join_family(Id128 volume, Id128 relative, client::CallContext context) override;

  // To the node as the gateway was told to reach it.
  class ToNode final : public client::SrpcClient::Connectors {
   public:
    explicit ToNode(GatewayPart& part) : part_(part) {}
    std::unique_ptr<srpc::Connector> make(const control::NodeEntry& node, uint16_t poll_group) override;

   private:
    GatewayPart& part_;
  };

  Shared& shared_;
  std::unique_ptr<SystemRng> rng_;
  std::unique_ptr<Registry> registry_owner_;
  Registry& registry_;
  Worker worker_;
  mem::Pool pool_;
  mem::HomeMail home_mail_;
  mem::ZeroCopy zero_copy_;
  std::optional<srpc::KeyRing> keys_;
  SrpcTransports transports_;
  ToNode to_node_{*this};
  bool in_cluster_ = false;
  client::SrpcClient client_;
  block::LeasedClient volume_client_;
  block::Doubts doubts_;
  block::OfferVoider voider_;
  block::VolumeHost volumes_;
  VolumeFront volume_front_;
  std::optional<cluster::ClientWatch> links_;  // on the first reactor
  Scope background_{worker_.reactor()};
};

}  // namespace cairn::node
