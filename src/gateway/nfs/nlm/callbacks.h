// Callbacks: calls to a client's rpcbind, lock manager and status monitor, over UDP.
//
// They come from the address that the client has mounted, since Linux accepts a grant from no other. So they fail on a
// node that has lost that address.
#pragma once

#include <cstdint>
#include <string>

#include "gateway/nfs/nlm/boot_record.h"
#include "gateway/nfs/rpc.h"
#include "reactor/reactor.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::nfs::nlm {

struct Route {
  Address local;
  Address peer;
};

class Callbacks {
 public:
  static constexpr Duration kReplyTime = seconds(1);

  explicit Callbacks(Reactor& reactor) : reactor_(reactor), sockets_(reactor, kMaxSockets) {}

  // Sets the peer's port to that of its lock manager.
  Task<Result<Route>> find_lock_manager(Route route, CancelToken cancel);
  Task<Result<DaemonStatus>> ask_status(Route route, CancelToken cancel);
  // These two send once. The first returns the results.
  Task<Result<std::string>> call(Route route, RemoteProcedure procedure, std::string arguments, CancelToken cancel);
  void send(const Route& route, RemoteProcedure procedure, std::string_view arguments);

 private:
  static constexpr uint64_t kMaxSockets = 256;

  Task<Result<Route>> find(Route route, uint32_t program, uint32_t version, CancelToken cancel);

  Reactor& reactor_;
  Semaphore sockets_;
};

}  // namespace cairn::nfs::nlm
