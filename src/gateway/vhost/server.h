// Server: gives a volume to one vhost-user front end at a time.
//
// QEMU 7.2 never connects again once a reconnection was closed during its handshake. So a front end is refused only
// when another has started the disk, and waits unanswered until then.
//
// Invariant: a front end is served only when the last one's writes can no longer take effect.
#pragma once

#include <sys/types.h>

#include <deque>
#include <optional>
#include <string_view>

#include "gateway/vhost/connection.h"

namespace cairn::vhost {

// Whether the process in a server's `owner_file` is known to have exited.
bool has_owner_exited(int owner_file);

class Server {
 public:
  // `listener` is a non-blocking Unix socket. `owner_file` keeps the id of the process that last started the disk,
  // which the next server lets reconnect first. Both outlive the server.
  Server(const Device::Context& context, int listener, int owner_file);

  // Nothing completes from now on, so the volume may fail its requests. The front end keeps them for the next daemon.
  void cancel();
  bool is_idle() const { return !connection_; }
  Task<void> close();

 private:
  Task<void> accept_all();
  // True: the listener has no more.
  bool accept_pending();
  bool awaits_owner() const;
  // Serves or refuses the first waiting front end, unless it must wait on.
  Task<void> dispatch_first();
  void log_refusal(std::string_view reason);
  Task<void> serve(Fd socket);

  const Device::Context context_;
  const int listener_;
  const int owner_file_;
  pid_t awaited_owner_;  // 0: none is known, or it has connected
  const Time owner_deadline_;
  std::deque<Fd> waiting_;
  std::optional<Connection> connection_;
  LogGate refusals_;
  Scope serving_;
  Scope accepting_;
};

}  // namespace cairn::vhost
