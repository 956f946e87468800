// Server: gives a volume to one vhost-user front end at a time.
//
// Invariant: a front end is served only when the last one's writes can no longer take effect.
#pragma once

#include <optional>

#include "gateway/vhost/connection.h"

namespace cairn::vhost {

class Server {
 public:
  // `listener` is a non-blocking Unix socket, and outlives the server.
  Server(const Device::Context& context, int listener);

  // Nothing completes from now on, so the volume may fail its requests. The front end keeps them for the next daemon.
  void cancel();
  bool is_idle() const { return !connection_; }
  Task<void> close();

 private:
  Task<void> accept_all();
  Task<void> serve(Fd socket);

  const Device::Context context_;
  const int listener_;
  std::optional<Connection> connection_;
  LogGate refusals_;
  Scope serving_;
  Scope accepting_;
};

}  // namespace cairn::vhost
