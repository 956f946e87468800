// HoldLimits: for how long the requests of one server may hold arena memory while they wait for their clients.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/time.h"
#include "mem/pool.h"
#include "reactor/sync.h"

namespace cairn::http {

class HoldLimits {
 public:
  explicit HoldLimits(mem::Pool& pool)
      : turns_(std::max<int64_t>(1, static_cast<int64_t>(pool.total_bytes() / kArenaBytesPerTurn))),
        allowance_(pool.loop(), pool.total_bytes() / 8),
        copy_turns_(pool.loop(), kCopyTurns) {}

  void begin_request() { ++requests_; }
  void end_request() { --requests_; }

  // For one piece of a body. Even if all clients stall at once, each request has had its turn within about kRound.
  Duration hold_time() const { return std::min(kLongest, Duration{kRound.ns * turns_ / std::max(requests_, turns_)}); }
  // A lone download holds too little to matter, so a hiccup of its client costs no second read.
  Duration download_hold_time() const { return requests_ == 1 ? kLongestAlone : hold_time(); }
  // Bytes that uploads may hold beyond that time, which spares a few slow ones the copies. Never wait for it.
  Semaphore& allowance() { return allowance_; }
  // A copy of an object holds one while it reads and aligns a piece, which may wait on the heap.
  Semaphore& copy_turns() { return copy_turns_; }

 private:
  // The write budget of coded pools admits about one upload for so much of the arena.
  static constexpr size_t kArenaBytesPerTurn = 8 * mem::kMaxBlock;
  static constexpr uint64_t kCopyTurns = 64;
  static constexpr Duration kRound = seconds(1);
  static constexpr Duration kLongest = milliseconds(250);
  static constexpr Duration kLongestAlone = seconds(5);

  const int64_t turns_;
  int64_t requests_ = 0;
  Semaphore allowance_;
  Semaphore copy_turns_;
};

}  // namespace cairn::http
