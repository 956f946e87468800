// ServerGroup: connects the servers of all reactors of a node. Connections of one host are dealt to them in turn;
// the queues of one controller find each other by its identifier, which tells on which server it
// lives.
//
//   ServerGroup group(2);
//   group.set_reactor(index, reactor);                // before any of them runs
//   Server server({...}, options, group, index);      // see server.h
//
// Control messages only: when a queue begins, moves or ends, and when the servers stop. Between two servers they arrive
// in the order they were posted.
#pragma once

#include <array>
#include <cstddef>
#include <deque>
#include <functional>
#include <utility>

#include "reactor/loop.h"
#include "reactor/reactor.h"
#include "reactor/socket.h"

namespace cairn::nvmf {

class Server;

// Outlives the servers and the reactors' run.
class ServerGroup {
 public:
  explicit ServerGroup(size_t servers) : slots_(servers) {}
  void set_reactor(size_t index, Reactor& reactor) { slots_[index].reactor = &reactor; }
  // All on one loop, for tests.
  ServerGroup(Loop& loop, size_t servers);

  size_t size() const { return slots_.size(); }

  // On the server's own thread, or before that runs.
  void open(size_t index, Server& server) { slots_[index].server = &server; }
  void close(size_t index) { slots_[index].server = nullptr; }

  // From any thread: calls work(server) on that server's thread, with null if it isn't there.
  using Work = std::move_only_function<void(Server*)>;
  void post(size_t index, Work work);
  // From the socket's thread: gives a new connection to the server after the one that got its host's last. The
  // kernel's hash would leave a third of the reactors without one when a host has a queue for each.
  void deal(Socket socket);

 private:
  struct Slot {
    Reactor* reactor = nullptr;  // null: loop
    Loop* loop = nullptr;
    std::deque<Work> posted{};  // on its way there by `loop`
    Server* server = nullptr;   // only its own thread looks at it
  };
  std::deque<Slot> slots_;
  std::array<size_t, 256> dealt_{};  // by a hash of the host's address; the first server's thread's
};

}  // namespace cairn::nvmf
