// RateLimiter: paces the transfers of one remote. They reserve small pieces in turn, so a short request never waits for
// the end of a long one. Any thread may call it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <mutex>

#include "base/time.h"

namespace cairn::remote {

class RateLimiter {
 public:
  // Unused time that may be made up for, because threads wake late.
  static constexpr Duration kBurst = milliseconds(50);

  // 0: no limit.
  void set_rate(uint64_t bytes_per_s) {
    const std::lock_guard lock(mutex_);
    if (bytes_per_s != bytes_per_s_) next_ = Time{};
    bytes_per_s_ = bytes_per_s;
  }

  // How much to reserve at a time, so that no connection is idle for long.
  uint64_t piece_bytes() {
    const std::lock_guard lock(mutex_);
    return bytes_per_s_ == 0 ? UINT64_MAX : bytes_per_s_ / 50 + 1;
  }

  // Returns when the bytes, at most a buffer's worth, may be moved.
  Time reserve(uint64_t bytes, Time now) {
    const std::lock_guard lock(mutex_);
    if (bytes_per_s_ == 0) return now;
    const Time start = std::max(next_, Time{now.ns - kBurst.ns});
    next_ = start + nanoseconds(bytes * seconds(1).ns / bytes_per_s_);
    return std::max(start, now);
  }

 private:
  std::mutex mutex_;
  uint64_t bytes_per_s_ = 0;
  Time next_;
};

}  // namespace cairn::remote
