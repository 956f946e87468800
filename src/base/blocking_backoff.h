// Backoff (reactor/backoff.h) for command lines and helper threads, which may block.
//
//   for (BlockingBackoff backoff({milliseconds(100)}, seconds(30)); !is_ready() && backoff.wait();) {
//   }
#pragma once

#include <chrono>
#include <thread>

#include "base/pauses.h"

namespace cairn {

class BlockingBackoff {
 public:
  static constexpr Duration kForever{INT64_MAX};

  BlockingBackoff(Pauses pauses, Duration timeout) : pauses_(pauses, clock_.now() + timeout) {}

  // Sleeps the next pause. False, at once, if the timeout has passed.
  bool wait() {
    const Time now = clock_.now();
    if (pauses_.has_ended(now)) return false;
    // cairn-allow(blocking): only for threads without a reactor
    std::this_thread::sleep_for(std::chrono::nanoseconds((pauses_.next_end(now) - now).ns));
    return true;
  }

 private:
  SystemClock clock_;
  PauseSequence pauses_;
};

}  // namespace cairn
