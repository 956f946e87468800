// Server: NVMe over Fabrics on one reactor. A node has one for each reactor, all on the same port, and a ServerGroup
// that connects them:
//
//   ServerGroup group(2);                                            // outlives the reactors' run
//   // for each, before it runs:
//   group.set_reactor(index, reactor);
//   Server server({.loop = reactor, .pool = pool, .registry = registry, .exports = exports}, options, group, index);
//   // and on its thread:
//   scope.spawn(&Server::accept_from, &server, &listener);           // opened with reuse_port; until it is closed
//   ...
//   co_await server.stop(seconds(10));                               // new connections are refused
//
// `exports` is the reactor's own view. A connection is a queue. It starts on the reactor that it is dealt to, and
// may move (queue_handover.h). Stop all servers side by side, and no reactor before that is done: a queue may
// be waiting for word from its controller's.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "base/log_gate.h"
#include "base/metrics.h"
#include "block/exports.h"
#include "gateway/nvmf/controller.h"
#include "gateway/nvmf/controller_ids.h"
#include "gateway/nvmf/dh_queue.h"
#include "gateway/nvmf/server_group.h"
#include "gateway/nvmf/subsystem.h"
#include "mem/client_memory.h"
#include "mem/pool.h"
#include "mem/zero_copy.h"
#include "reactor/address.h"
#include "reactor/loop.h"
#include "reactor/network.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "srpc/tls/tls_context.h"

namespace cairn {
class Listener;
class Stream;
}  // namespace cairn

namespace cairn::nvmf {

class Connection;
class RdmaGroup;
class ServerMetrics;

struct Options {
  Limits limits{};
  size_t max_connections = 4096;
  // Connections that wait for a step of Diffie-Hellman; one more is closed. Linux connects queue after queue.
  size_t max_exponentiations = 256;
  Duration connect_time = seconds(15);  // from the accept until it is known which queue it is
  Duration host_time = seconds(60);     // to take what was sent at once, and to send what it was asked for
  // For discovery over RDMA, where nobody hears of a host that is gone, and Linux promises no keep-alives.
  Duration discovery_time = seconds(120);
  // Where hosts are told to connect; none: where they have reached us. For nodes behind an address translation.
  std::vector<Address> advertised{};
  // Whose hosts need no secret, besides this machine's own.
  std::vector<Network> open_networks{};
  // Only discovery is served without TLS; what it tells are names.
  bool tls_required = false;
  // Its number among those that serve the same volumes (block::Gateway): they divide the controllers' identifiers.
  uint16_t gateway = 1;
  mem::ZeroCopy* zero_copy = nullptr;  // of this reactor; null: the kernel copies all payload
};

class Server final : private block::Exports::Listener {
 public:
  struct Context {
    Loop& loop;
    mem::Pool& pool;
    Registry& registry;
    block::Exports& exports;
    DhHelper* dh_helper = nullptr;  // null: authentication has the null group only
  };

  Server(const Context& context, Options options, ServerGroup& group, size_t index);
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;
  // Stopped before.
  ~Server() override;

  // Accepts, for the whole group, until the listener is closed or the server stops. `listener` outlives it.
  Task<void> accept_from(cairn::Listener* listener);
  // One that the group has dealt to this server.
  void serve(Socket socket);
  // Takes a connection that came from elsewhere; `reached_at`: this end's address, as the host knows it.
  void serve(std::unique_ptr<Stream> stream, block::Origin from, Address reached_at = {});
  // The same in two steps, for other transports. False: it can't be taken, which is counted and logged.
  bool admits_one_more(std::string_view peer);
  void serve(std::unique_ptr<Connection> connection);
  // All servers of the group stop taking commands. Queues close only when no server has a command in flight: a host
  // that loses one queue repeats the writes of all on another path. What is left after `grace` is cut.
  Task<void> stop(Duration grace);

  const Options& options() const { return options_; }
  // Before the first connection.
  void set_gateway(uint16_t number) { options_.gateway = number; }
  // What takes connections over RDMA here; null: nothing does.
  RdmaGroup* rdma() const { return rdma_; }
  void set_rdma(RdmaGroup* group) { rdma_ = group; }

  size_t connections() const { return connections_.size(); }
  size_t controllers() const { return controllers_.size(); }

 private:
  friend class Connection;
  friend class Controller;
  friend class IoQueue;

  Task<void> run(std::unique_ptr<Connection> connection);

  // The steps of stop().
  void begin_stopping();
  void queue_drained(uint64_t connection);
  void announce_drained();

  ControllerIds controller_ids() const { return ControllerIds::of_gateway(options_.gateway); }
  // For a target, or with an empty name for discovery. 0: none is free.
  uint16_t new_controller_id(const std::string& target);
  // Of different targets.
  auto controllers_with(uint16_t id) const {
    const auto next = static_cast<uint16_t>(id + 1);
    return std::ranges::subrange(controllers_.lower_bound({id, ""}), controllers_.lower_bound({next, ""}));
  }
  size_t home_of(uint16_t controller_id) const;
  // Asks the controller's server.
  Task<JoinAnswer> join(JoinRequest request);
  void leave(uint16_t controller_id, uint16_t queue_id, uint64_t connection);
  void end_connection(size_t server, uint64_t connection);
  void set_retry_delays(size_t server, uint64_t connection, bool enabled);
  // Whether the command ends because of this; then it has.
  Task<bool> abort(size_t server, uint64_t connection, uint16_t command_id);

  // The three stations of a queue that moves.
  void forward(std::unique_ptr<QueueHandover> handover);
  void relocate(std::unique_ptr<QueueHandover> handover);
  void adopt(std::unique_ptr<QueueHandover> handover);
  void record_reservation(Id128 volume, const std::vector<block::ReservationNotice>& notices);

  void targets_changed() override;
  void reservation_changed(Id128 volume, const std::vector<block::ReservationNotice>& notices) override;
  void paths_changed() override;
  void list_sessions(std::vector<block::HostSession>& sessions) const override;

  Context context_;
  Options options_;
  Semaphore allowance_{context_.loop, mem::ClientMemory::allowance_of(context_.pool)};
  ServerGroup& group_;
  size_t index_;
  std::unique_ptr<ServerMetrics> metrics_;
  RdmaGroup* rdma_ = nullptr;
  srpc::tls::TlsContext tls_;
  std::optional<DhQueue> dh_queue_;  // if there is a helper
  std::unordered_map<uint64_t, Connection*> connections_;
  uint64_t next_connection_ = 1;
  std::map<std::pair<uint16_t, std::string>, Controller*> controllers_;  // by id and target
  size_t controllers_made_ = 0;
  uint64_t generation_ = 1;                                                             // of the discovery log
  std::map<uint16_t, block::Gateway> announced_ = context_.exports.paths().gateways();  // in that generation
  bool stopping_ = false;
  std::unordered_set<uint64_t> draining_;  // connections that the stop has ended, until their commands have
  size_t drained_servers_ = 0;
  Event group_drained_;
  std::vector<std::unique_ptr<Stream>> parked_;  // of queues that arrive during the stop; open until then
  // Recent reservation changes, for the queues that were between two reactors. All servers count the same changes.
  struct ReservationEvent {
    uint64_t number;
    Time at;
    Id128 volume;
    std::vector<block::ReservationNotice> notices;
  };
  std::deque<ReservationEvent> recent_reservations_;
  uint64_t reservation_count_ = 0;
  LogGate complaints_;
  LogGate arrivals_;
  LogGate departures_;
  CancelSource accepting_;
  Scope scope_;
};

}  // namespace cairn::nvmf
