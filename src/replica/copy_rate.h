// CopyRate: how fast the copies of one reactor may go. An operator's limit may change while they wait. Without one,
// they run at full speed while no clients are active. Otherwise they move small pieces, at a rate that rises until the
// clients here or at a source are delayed (client_load.h), and then falls as far as a floor.
#pragma once

#include <algorithm>
#include <cstdint>

#include "reactor/loop.h"
#include "reactor/task.h"
#include "replica/client_load.h"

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

  // Clients that saturate a node must not starve its rebuild.
  static constexpr double kFloorBytesPerSecond = 32 << 20;
  static constexpr uint32_t kYieldingPieceBytes = 128 << 10;

  // The state of the clients on this reactor, or on one that a copy reads from.
  void note(ClientState state);
  void note_read(uint32_t bytes, Duration latency);
  bool yields() const { return !is_limited() && loop_.now() < yield_until_; }
  // Whether the next piece should have kYieldingPieceBytes, so that a client's request queues behind little.
  bool next_piece_is_small();
  // Waits for the next piece's turn. Errors: the token's reason.
  Task<Result<void>> wait_for_gap(CancelToken cancel, uint64_t bytes = kYieldingPieceBytes);

 private:
  void adjust();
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
  Time measuring_until_{};
  Time delayed_until_{};
  Time adjusted_{};
  double yielding_rate_ = kFloorBytesPerSecond;
  uint64_t bytes_since_adjusted_ = 0;
  bool has_delayed_clients_ = false;
  Duration small_read_latency_{};  // a moving average
  uint32_t pieces_ = 0;
};

}  // namespace cairn::replica
