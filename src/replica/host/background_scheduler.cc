#include "replica/background_scheduler.h"

#include <algorithm>
#include <numeric>
#include <utility>

namespace cairn::replica {
namespace {

// Longer than the turns of a few large pieces at the floor rate.
constexpr Duration kReplyLifetime = milliseconds(500);
constexpr Duration kAdjustInterval = milliseconds(100);
// The verdict on a hard disk's clients takes a second.
constexpr Duration kSlowAdjustInterval = seconds(1);
// After so long without a piece, the rate begins anew.
constexpr Duration kRateLifetime = seconds(10);
constexpr double kFirstRateRise = 1.15;
constexpr double kRateRise = 1.05;
constexpr double kRateFall = 0.85;
// Lets work make up for a timer that fires late.
constexpr Duration kTurnCredit = microseconds(500);
constexpr uint64_t kBytesOfSeek = 256 << 10;

double floor_rate(bool seeks) { return BackgroundScheduler::kFloorBytesPerSecond / (seeks ? 2 : 1); }

Duration time_for(uint64_t bytes, double rate) {
  return nanoseconds(static_cast<int64_t>(static_cast<double>(bytes) * 1e9 / rate));
}

}  // namespace

void BackgroundScheduler::note(uint32_t load) {
  // A later release may have more states.
  const ClientState state = std::min(static_cast<ClientState>(load), ClientState::delayed);
  ++replies_[std::to_underlying(state)];
  if (state != ClientState::idle) yield_until_ = loop_.now() + kReplyLifetime;
  if ((load & kSlowDisk) != 0) note_slow_disk();
}

void BackgroundScheduler::note_slow_disk() { seeks_until_ = loop_.now() + kRateLifetime; }

// Where each piece costs a seek, small ones would saturate the disk at the floor rate.
uint32_t BackgroundScheduler::piece_bytes() { return yields() && !seeks() ? kSmallPieceBytes : kLargePieceBytes; }

void BackgroundScheduler::adjust() {
  const Duration elapsed = loop_.now() - std::exchange(adjusted_, loop_.now());
  const double achieved = static_cast<double>(std::exchange(bytes_since_adjusted_, 0)) / elapsed.seconds();
  // Work that is spread over many reactors hardly loads any one, and one of them always has a reason to complain.
  const auto replies = std::exchange(replies_, {});
  state_ = clients_.state();
  const uint32_t all = std::reduce(replies.begin(), replies.end());
  const auto count = [&replies](ClientState state) { return replies[std::to_underlying(state)]; };
  if (count(ClientState::delayed) * 4 > all) state_ = stricter(state_, ClientState::delayed);
  // One of a group's three reactors measures for a quarter of the time.
  if (count(ClientState::measuring) * 2 > all) state_ = ClientState::measuring;
  if (elapsed > kRateLifetime) {
    rate_ = floor_rate(seeks());
    has_delayed_clients_ = false;
  } else if (state_ == ClientState::delayed) {
    rate_ = std::max(rate_ * kRateFall, floor_rate(seeks()));
    has_delayed_clients_ = true;
  } else if (state_ != ClientState::measuring && 2 * achieved > rate_) {
    // A rate far above what the devices achieve would take long to come down.
    rate_ *= has_delayed_clients_ ? kRateRise : kFirstRateRise;
  }
}

Task<Result<void>> BackgroundScheduler::admit(uint64_t bytes, CancelToken cancel, Work work) {
  if (!yields()) {
    next_turn_ = next_rebuild_turn_ = {};
    replies_ = {};
    co_return Result<void>{};
  }
  const Time now = loop_.now();
  if (now >= adjusted_ + (seeks() ? kSlowAdjustInterval : kAdjustInterval)) adjust();
  if (seeks() && work == Work::other) bytes = std::max(bytes, kBytesOfSeek);
  bytes_since_adjusted_ += bytes;
  const Time earliest{now.ns - kTurnCredit.ns};
  const Time shared_turn = std::max(earliest, next_turn_);
  Time turn = shared_turn;
  if (work == Work::rebuild) {
    turn = std::min(turn, std::max(earliest, next_rebuild_turn_));
    next_rebuild_turn_ = turn + time_for(bytes, kRebuildFloorBytesPerSecond);
  }
  // What a rebuild gets by its floor is not taken from the others, who would starve.
  if (turn == shared_turn)
    next_turn_ = turn + time_for(bytes, state_ == ClientState::measuring ? floor_rate(seeks()) : rate_);
  if (turn > now) CO_TRY(co_await loop_.sleep(turn - now, cancel));
  co_return Result<void>{};
}

}  // namespace cairn::replica
