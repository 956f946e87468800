// Connection: one front end, from its first message until its last request has ended.
#pragma once

#include <functional>

#include "gateway/vhost/control.h"

namespace cairn::vhost {

class Connection {
 public:
  // `on_start` is called when a guest that has not been replaced first starts the disk.
  Connection(const Device::Context& context, Fd socket, std::function<void()> on_start = nullptr);

  Task<void> run();
  // Makes run() return soon. The guest's memory is not touched again.
  void end();
  // It may still be waiting for its requests.
  bool is_over();
  bool has_started() const { return has_started_; }
  bool is_guest_replaced() { return device_.disk().is_guest_replaced(); }

 private:
  Task<Result<void>> serve_messages();
  Task<void> supervise();

  Reactor& reactor_;
  const Fd socket_;
  std::function<void()> on_start_;
  bool has_started_ = false;
  Device device_;
  Control control_{device_};
  Time idle_since_ = Time::never();  // never: a message is being handled
  Duration idle_time_{};             // in rounds of supervise(), so that a stall of this daemon does not count
  Scope scope_;
};

}  // namespace cairn::vhost
