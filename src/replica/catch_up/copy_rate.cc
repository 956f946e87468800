#include "replica/copy_rate.h"

#include <algorithm>
#include <utility>

namespace cairn::replica {
namespace {

constexpr Duration kClientStateLifetime = milliseconds(150);
constexpr Duration kAdjustInterval = milliseconds(100);
// After so long without a piece, the rate begins at the floor again.
constexpr Duration kRateLifetime = seconds(10);
// The steps are small, because the verdict on a hard disk's clients can be a second old.
constexpr double kFirstRateRise = 1.15;
constexpr double kRateRise = 1.05;
constexpr double kRateFall = 0.9;
// Lets a copy make up for a timer that fires late.
constexpr Duration kTurnCredit = microseconds(500);
constexpr Duration kSeekLatency = milliseconds(4);
constexpr uint32_t kPiecesPerLatencyProbe = 16;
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

void CopyRate::note(ClientState state) {
  if (state == ClientState::idle) return;
  yield_until_ = loop_.now() + kClientStateLifetime;
  if (state == ClientState::measuring) {
    measuring_until_ = yield_until_;
  } else if (state != ClientState::unaffected) {
    delayed_until_ = yield_until_;
  }
}

void CopyRate::note_read(uint32_t bytes, Duration latency) {
  if (bytes <= kYieldingPieceBytes) small_read_latency_.ns += (latency.ns - small_read_latency_.ns) / 4;
}

// Where each read costs a seek, small pieces would saturate the disk at the floor rate.
bool CopyRate::next_piece_is_small() {
  return yields() && (small_read_latency_ < kSeekLatency || ++pieces_ % kPiecesPerLatencyProbe == 0);
}

void CopyRate::adjust() {
  const Time now = loop_.now();
  const Duration elapsed = now - std::exchange(adjusted_, now);
  const double achieved = static_cast<double>(std::exchange(bytes_since_adjusted_, 0)) / elapsed.seconds();
  if (elapsed > kRateLifetime) {
    yielding_rate_ = kFloorBytesPerSecond;
    has_delayed_clients_ = false;
  } else if (now < delayed_until_) {
    yielding_rate_ = std::max(yielding_rate_ * kRateFall, kFloorBytesPerSecond);
    has_delayed_clients_ = true;
  } else if (now >= measuring_until_ && 2 * achieved > yielding_rate_) {
    // A rate far above what the devices achieve would take long to come down.
    yielding_rate_ *= has_delayed_clients_ ? kRateRise : kFirstRateRise;
  }
}

Task<Result<void>> CopyRate::wait_for_gap(CancelToken cancel, uint64_t bytes) {
  const Time now = loop_.now();
  if (now >= adjusted_ + kAdjustInterval) adjust();
  bytes_since_adjusted_ += bytes;
  const double rate = now < measuring_until_ ? kFloorBytesPerSecond : yielding_rate_;
  const Time turn = std::max(Time{now.ns - kTurnCredit.ns}, next_turn_);
  next_turn_ = turn + nanoseconds(static_cast<int64_t>(static_cast<double>(bytes) * 1e9 / rate));
  if (turn > now) CO_TRY(co_await loop_.sleep(turn - now, cancel));
  co_return Result<void>{};
}

}  // namespace cairn::replica
