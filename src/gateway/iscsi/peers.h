// Peers: the iSCSI servers of a node's other reactors. Connections of one initiator may be accepted anywhere, and a
// new session must end the old one wherever that is. Control work only: nothing of it happens while data moves.
//
//   ReactorPeers peers;                        // one per reactor
//   peers.add(worker_1, server_1);             // every other one, before they start
//   server_0.set_peers(&peers);
#pragma once

#include <vector>

#include "gateway/iscsi/server.h"
#include "reactor/worker.h"

namespace cairn::iscsi {

class Peers {
 public:
  virtual ~Peers() = default;
  // Ends no more of them once `given_up` is cancelled: what comes then is newer than who asks.
  // Returns the sum of what their Server::end_session() returns.
  virtual Task<uint64_t> end_session(Server::SessionName name, CancelToken given_up) = 0;
  virtual uint32_t own_reactor() const = 0;
  // Server::adopt() on that reactor.
  virtual Task<bool> offer(uint32_t reactor, SessionHandover* handover) = 0;
};

class ReactorPeers final : public Peers {
 public:
  explicit ReactorPeers(Reactor& home) : home_(home) {}
  // A stopped server may still be asked, a stopped worker not: all servers stop before any worker does.
  void add(Worker& worker, Server& server) { others_.push_back({&worker, &server}); }

  Task<uint64_t> end_session(Server::SessionName name, CancelToken given_up) override;
  uint32_t own_reactor() const override { return home_.index(); }
  Task<bool> offer(uint32_t reactor, SessionHandover* handover) override;

 private:
  struct Other {
    Worker* worker;
    Server* server;
  };
  Reactor& home_;
  std::vector<Other> others_;
};

}  // namespace cairn::iscsi
