// CopyRate: how fast the copies of one reactor may go. An operator's limit may change while they wait. Without one,
// they yield while clients are active: chunks move in small pieces with gaps between them, so that a client's request
// queues behind one small piece at most.
#pragma once

#include <algorithm>
#include <cstdint>

#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::replica {

class CopyRate {
 public:
  explicit CopyRate(Loop& loop) : loop_(loop) {}

  // 0: no limit.
  void set(uint64_t bytes_per_second) {
    pay_off();
    rate_ = static_cast<double>(bytes_per_second);
  }
  bool is_limited() const { return rate_ > 0; }

  // Waits until what was taken before is paid for. Errors: the token's reason.
  Task<Result<void>> take(uint64_t bytes, CancelToken cancel) {
    constexpr double kLongestWaitSeconds = 0.1;
    for (pay_off(); owed_ > 0; pay_off()) {
      const double wait = std::min(owed_ / rate_, kLongestWaitSeconds);
      CO_TRY(co_await loop_.sleep(microseconds(1 + static_cast<int64_t>(wait * 1e6)), cancel));
    }
    owed_ = static_cast<double>(bytes);
    co_return Result<void>{};
  }

  // Clients are active on this reactor, or on one that a copy reads from.
  void note_clients() { yield_until_ = loop_.now() + kYieldTime; }
  void note_read_latency(Duration latency) { gap_ = std::min(latency * kGapPerLatency, kLongestGap); }
  bool yields() const { return !is_limited() && loop_.now() < yield_until_; }
  static constexpr uint32_t kYieldingPieceBytes = 128 << 10;
  // Waits for the next piece's turn. Errors: the token's reason.
  Task<Result<void>> wait_for_gap(CancelToken cancel) {
    const Time turn = std::max(loop_.now(), next_turn_);
    next_turn_ = turn + gap_;
    if (turn > loop_.now()) CO_TRY(co_await loop_.sleep(turn - loop_.now(), cancel));
    co_return Result<void>{};
  }

 private:
  static constexpr Duration kYieldTime = milliseconds(150);
  static constexpr int64_t kGapPerLatency = 16;
  // 32 MiB/s: clients that saturate a node must not starve its rebuild.
  static constexpr Duration kLongestGap = microseconds(3900);

  void pay_off() {
    owed_ = is_limited() ? std::max(0.0, owed_ - rate_ * (loop_.now() - paid_).seconds()) : 0;
    paid_ = loop_.now();
  }

  Loop& loop_;
  double rate_ = 0;
  double owed_ = 0;  // bytes, as of `paid_`
  Time paid_{};
  Time yield_until_{};
  Time next_turn_{};
  Duration gap_ = kLongestGap;
};

}  // namespace cairn::replica
