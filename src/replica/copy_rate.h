// CopyRate: the limit that an operator has set on the copies of one reactor. It may change while they wait.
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

 private:
  void pay_off() {
    owed_ = is_limited() ? std::max(0.0, owed_ - rate_ * (loop_.now() - paid_).seconds()) : 0;
    paid_ = loop_.now();
  }

  Loop& loop_;
  double rate_ = 0;
  double owed_ = 0;  // bytes, as of `paid_`
  Time paid_{};
};

}  // namespace cairn::replica
