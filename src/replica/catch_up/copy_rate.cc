#include "replica/copy_rate.h"

#include <algorithm>
#include <utility>

namespace cairn::replica {
namespace {

constexpr Duration kIdleCheckInterval = milliseconds(100);

}  // namespace

CopyRate::~CopyRate() {
  if (!idle_check_.armed()) return;
  reactors_->leave();
  loop_.disarm(idle_check_);
}

double CopyRate::share() const { return reactors_ == nullptr ? rate_ : rate_ / std::max(reactors_->count(), 1U); }

Task<Result<void>> CopyRate::take(uint64_t bytes, CancelToken cancel) {
  constexpr double kLongestWaitSeconds = 0.1;
  for (pay_off(); owed_ > 0; pay_off()) {
    const double wait = std::min(owed_ / share(), kLongestWaitSeconds);
    CO_TRY(co_await loop_.sleep(microseconds(1 + static_cast<int64_t>(wait * 1e6)), cancel));
  }
  owed_ = static_cast<double>(bytes);
  has_taken_ = is_limited();
  if (is_limited() && reactors_ != nullptr && !idle_check_.armed()) {
    reactors_->join();
    loop_.arm_in(idle_check_, kIdleCheckInterval);
  }
  co_return Result<void>{};
}

void CopyRate::leave_if_idle() {
  pay_off();
  if (std::exchange(has_taken_, false) || owed_ > 0) {
    loop_.arm_in(idle_check_, kIdleCheckInterval);
  } else {
    reactors_->leave();
  }
}

Task<Result<void>> CopyRate::wait_for_turn(uint64_t bytes, CancelToken cancel) const {
  if (yields()) CO_TRY(co_await scheduler_.admit(bytes, cancel, BackgroundScheduler::Work::rebuild));
  co_return Result<void>{};
}

}  // namespace cairn::replica
