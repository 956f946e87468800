// Server: iSCSI targets on one reactor. A connection is served where it was accepted, until its session moves
// (session_handover.h).
//
//   Server server({.loop = reactor, .pool = pool, .registry = registry, .exports = exports, .secrets = rng}, {});
//   server.set_peers(&peers);                                  // with several reactors: see peers.h
//   scope.spawn(&Server::accept_from, &server, &listener);     // one listener per reactor, with reuse_port
//   ...
//   co_await server.stop(seconds(5));        // asks initiators to log out, cuts those that stay
//
// Whatever an initiator does costs a bounded amount: connections, time for a login, commands under way, their memory,
// and how long we wait for data that was promised, or for somebody who takes our answers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/log_gate.h"
#include "base/metrics.h"
#include "base/rng.h"
#include "base/time.h"
#include "block/exports.h"
#include "gateway/iscsi/hangup.h"
#include "gateway/iscsi/metrics.h"
#include "mem/client_memory.h"
#include "mem/pool.h"
#include "mem/zero_copy.h"
#include "reactor/cancel.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn {
class Listener;
class Stream;
}  // namespace cairn

namespace cairn::iscsi {

struct Options {
  // The number of this gateway (block::Gateway), its portal group and its target port.
  uint16_t portal_group = 1;
  // Where discovery says that the targets are: "192.0.2.1:3260". Empty: where the initiator found us.
  std::string address{};
  // Whose hosts need no secret, besides this machine's own.
  std::vector<Network> open_networks{};
  size_t max_connections = 1024;
  uint32_t queue_depth = 128;           // commands of one session
  Duration login_time = seconds(15);    // for the whole of it
  Duration ping_after = seconds(10);    // of silence
  Duration silence_time = seconds(30);  // then the connection is dead
  Duration data_time = seconds(60);     // for the data of a write
  Duration send_time = seconds(30);     // for the initiator to take what we send
  std::function<bool(Stream&)> has_hung_up = &socket_has_hung_up;
  mem::ZeroCopy* zero_copy = nullptr;  // of this reactor; null: the kernel copies all payload
};

class Connection;
class Peers;
struct SessionHandover;

class Server final : private block::Exports::Listener {
 public:
  struct Context {
    Loop& loop;
    mem::Pool& pool;
    Registry& registry;
    block::Exports& exports;  // this reactor's view
    Rng& secrets;             // fit for secrets: SystemRng
  };
  Server(const Context& context, Options options);
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;
  // Stopped before.
  ~Server() override;

  // The other reactors' servers. Before anything is served; outlives that.
  void set_peers(Peers* peers) { peers_ = peers; }
  // Before the first connection.
  void set_portal_group(uint16_t number) { options_.portal_group = number; }

  // Accepts until the listener is closed or the server stops. `listener` outlives it.
  Task<void> accept_from(cairn::Listener* listener);
  // Takes a connection that came from elsewhere; `local` is our address as its initiator knows it, if it has one.
  void serve(std::unique_ptr<Stream> stream, block::Origin from, std::string local = {});
  // Asks all to log out; those who are left after `grace` are cut.
  Task<void> stop(Duration grace);

  size_t connections() const { return connections_.size(); }
  const ServerMetrics& metrics() const { return *metrics_; }

  // --- For servers of other reactors, on this one's thread ---

  // Which session: an initiator port has at most one with a target (RFC 7143 section 6.3.5).
  struct SessionName {
    std::string initiator_port;
    std::string target;
  };
  // Returns when those of this name have ended that were there before, with the number of sessions that have ever moved
  // away.
  Task<uint64_t> end_session(SessionName name);
  // False: the offer is refused, and unchanged.
  bool adopt(SessionHandover& handover);

 private:
  friend class Connection;
  friend class Session;

  Task<void> run(std::unique_ptr<Connection> connection);
  // For a connection that begins a session: all others of that name have ended, here and elsewhere; or `given_up`,
  // since another one has come after it.
  Task<void> replace_sessions(SessionName name, const Connection* by, CancelToken given_up);
  Task<void> end_sessions(const SessionName& name, const Connection* but);

  // Gives its session the target as it is now, or ends it.
  void refresh(Connection& connection);
  void targets_changed() override;
  void reservation_changed(Id128 volume, const std::vector<block::ReservationNotice>& notices) override;
  void paths_changed() override;
  void list_sessions(std::vector<block::HostSession>& sessions) const override;

  Context context_;
  Options options_;
  Semaphore allowance_{context_.loop, mem::ClientMemory::allowance_of(context_.pool)};
  std::unique_ptr<ServerMetrics> metrics_;
  Peers* peers_ = nullptr;
  std::vector<Connection*> connections_;
  bool stopping_ = false;
  uint64_t exports_version_ = 0;  // counts the changes of targets and reservations, alike on all reactors
  uint64_t departures_ = 0;
  uint64_t all_departures_ = 0;  // of all servers, as an earlier login has counted them
  LogGate complaints_;           // about initiators
  Event changed_;                // a connection has ended
  CancelSource accept_;          // cancelled at stop()
  Scope scope_;
};

}  // namespace cairn::iscsi
