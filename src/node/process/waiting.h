// Waiting for a worker while the process starts.
#pragma once

#include <chrono>
#include <cstdlib>
#include <functional>
#include <future>

#include "base/log.h"
#include "reactor/stop_signals.h"

namespace cairn::node {

// Ends the process when a stop signal comes before: nothing is served yet, and a start may be cut off anywhere, as by a
// crash. `meanwhile` is called every few milliseconds.
template <typename T>
T wait_while_starting(StopSignals& signals, std::future<T> future, const std::function<void()>& meanwhile = {}) {
  while (future.wait_for(std::chrono::milliseconds(20)) != std::future_status::ready) {
    if (meanwhile) meanwhile();
    if (signals.wait(Duration{})) {
      LOG(info, "stopped while starting");
      std::_Exit(0);
    }
  }
  return future.get();
}

}  // namespace cairn::node
