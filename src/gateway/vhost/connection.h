// Connection: one front end, from its first message until its last request has ended.
#pragma once

#include "gateway/vhost/control.h"

namespace cairn::vhost {

class Connection {
 public:
  Connection(const Device::Context& context, Fd socket);

  Task<void> run();
  // Makes run() return soon. The guest's memory is not touched again.
  void end();
  // It may still be waiting for its requests.
  bool is_over();
  bool is_guest_replaced() { return device_.disk().is_guest_replaced(); }

 private:
  Task<Result<void>> serve_messages();
  Task<void> supervise();

  Reactor& reactor_;
  const Fd socket_;
  Device device_;
  Control control_{device_};
  Time idle_since_ = Time::never();  // never: a message is being handled
  Scope scope_;
};

}  // namespace cairn::vhost
