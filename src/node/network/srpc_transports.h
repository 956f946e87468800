// SrpcTransports: how one reactor of a node is reached over SRPC, and how it reaches others.
//
//   to                  by
//   this process        reference (srpc/inproc/hub.h): no socket, no copy, one hop each way
//   this machine        shared memory where the other node takes it
//   anywhere            TCP or TLS, and RDMA as soon as both ends can; with srpc.tls=required only TLS
//
//   SrpcTransports transports({...});                    // registers metrics: before the reactor runs
//   transports.set_hub(hub);
//   CO_TRY(co_await transports.open(placement, server, at));
//   ...
//   co_await transports.stop_listening();                // before the server is drained
//   co_await transports.close();                         // when server and channels are gone
#pragma once

#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/metrics.h"
#include "base/status.h"
#include "client/srpc_client.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "node/config/settings.h"
#include "reactor/address.h"
#include "reactor/reactor.h"
#include "srpc/inproc/hub.h"
#include "srpc/key_ring.h"
#include "srpc/rdma/rdma_poll_group.h"
#include "srpc/rdma/upgrades.h"
#include "srpc/reactor_placement.h"
#include "srpc/relay/relay.h"
#include "srpc/shm/shm_listener.h"
#include "srpc/shm/shm_poll_group.h"
#include "srpc/tcp/auto_tls.h"
#include "srpc/tcp/tcp_listener.h"
#include "srpc/tcp/tcp_poll_group.h"
#include "srpc/tls/tls_context.h"

namespace cairn::node {

// What the settings srpc.* contradict each other in, with what to do. `at`: where SRPC is to listen.
Result<void> check_srpc_settings(const NodeSettings& settings, const Address& at);

// What a process with these settings insists on between machines: "off", "tcp" (RDMA stays unencrypted) or "all".
std::string_view network_encryption(const NodeSettings& settings, const control::ClusterMap& map);

// The RDMA devices of a process, shared by its reactors. They know the whole arena: a leader sends payload that is on
// loan from the reactor that received it, and its followers can READ only what is registered.
srpc::rdma::Rails open_srpc_rails(const NodeSettings& settings, srpc::rdma::Verbs& verbs, const mem::Arena& arena);

class SrpcTransports final : public client::SrpcClient::Connectors {
 public:
  // All outlive the transports.
  struct Context {
    Reactor& reactor;
    Registry& registry;
    mem::Pool& pool;
    const mem::Arena& arena;
    const NodeSettings& settings;
    const srpc::KeyRing* keys;       // null: none are asked for
    const srpc::rdma::Rails* rails;  // null: no RDMA
    srpc::rdma::ConnectionManager* connection_manager;
    Id128 node;  // this one
    uint16_t poll_group;
  };
  explicit SrpcTransports(const Context& context);
  ~SrpcTransports() override;

  // In a node, before the reactor runs: a group calls its peers as soon as its device is open, which may be long before
  // open(). The hub refuses such calls until their reactor serves.
  void set_hub(srpc::inproc::Hub& hub) { hub_ = &hub; }
  // Likewise: the transports of all reactors, in their order, with which this one shares connections.
  void set_siblings(std::vector<SrpcTransports*> siblings) { siblings_ = std::move(siblings); }
  // Applies the map's `encrypts_network` to later connections.
  void follow(const control::ClusterMap& map);
  bool requires_auto_tls() const { return auto_tls_.required; }
  // On the reactor's thread: serves `server` there, and to the other reactors of the process. Hub and placement outlive
  // the reactors' run. Errors: those of TcpListener::open.
  Task<Result<void>> open(srpc::ReactorPlacement& placement, srpc::Server& server, Address at);
  Task<void> stop_listening();
  Task<void> close();

  std::unique_ptr<srpc::Connector> make(const control::NodeEntry& node, uint16_t poll_group) override;
  std::unique_ptr<srpc::Connector> make_shared(const control::NodeEntry& node, replica::Traffic traffic,
                                               srpc::ChannelOptions& options) override;

 private:
  void open_rdma();

  Context context_;
  srpc::tls::TlsContext tls_context_;
  srpc::tcp::AutoTls auto_tls_;
  srpc::tcp::TcpPollGroup tcp_;
  srpc::shm::ShmPollGroup shm_;
  std::unique_ptr<srpc::rdma::RdmaPollGroup> rdma_;
  std::unique_ptr<srpc::rdma::Upgrades> upgrades_;
  srpc::relay::Relay relay_;

  std::vector<SrpcTransports*> siblings_;
  srpc::inproc::Hub* hub_ = nullptr;
  srpc::ReactorPlacement* placement_ = nullptr;
  std::unique_ptr<srpc::tcp::TcpListener> tcp_listener_;
  std::unique_ptr<srpc::shm::ShmListener> shm_listener_;
};

}  // namespace cairn::node
