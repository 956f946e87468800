#include "engine/journal/write_limit.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::engine {
namespace {

// The window is sized so that a steady load needs at most one renewal in this time.
constexpr Duration kRenewalPeriod = seconds(2);
constexpr uint64_t kWindowFactor = 4;

}  // namespace

// Half of the largest window is a whole ring, so the superblocks of checkpoints alone keep it open.
WriteLimit::WriteLimit(Loop& loop, uint64_t ring_bytes, std::function<void()> renew)
    : loop_(loop),
      min_window_bytes_(ring_bytes / 64),
      max_window_bytes_(2 * ring_bytes),
      renew_(std::move(renew)),
      window_bytes_(min_window_bytes_),
      review_timer_([](void* self) { static_cast<WriteLimit*>(self)->review(); }, this) {
  ASSERT(min_window_bytes_ > 0 && min_window_bytes_ % kPageBytes == 0);
}

void WriteLimit::stop() {
  is_stopped_ = true;
  loop_.disarm(review_timer_);
}

void WriteLimit::advance(Lsn head) {
  ASSERT(head >= head_);
  head_ = head;
  if (head_ + window_bytes_ / 2 <= limit_ || is_renewing_) return;
  if (loop_.now() < confirmed_at_ + kRenewalPeriod) {
    window_bytes_ = std::min(window_bytes_ * kWindowFactor, max_window_bytes_);
    schedule_review();
  }
  request_renewal();
}

Lsn WriteLimit::propose() {
  if (!is_enabled_) return Lsn{};
  is_renewing_ = true;
  const Lsn proposed = head_ + window_bytes_;
  limit_ = std::min(limit_, proposed);
  return proposed;
}

void WriteLimit::confirm(Lsn limit) {
  if (limit == Lsn{}) return;
  ASSERT(limit >= limit_);
  limit_ = limit;
  is_renewing_ = false;
  confirmed_at_ = loop_.now();
  advance(head_);
}

void WriteLimit::request_renewal() {
  is_renewing_ = true;
  renew_();
}

void WriteLimit::schedule_review() {
  loop_.disarm(review_timer_);
  reviewed_head_ = head_;
  if (!is_stopped_ && window_bytes_ > min_window_bytes_) loop_.arm_in(review_timer_, kRenewalPeriod);
}

void WriteLimit::review() {
  const uint64_t needed_bytes = (head_ - reviewed_head_) * kWindowFactor;
  // During a renewal the journal may be quiet only because it waits for the limit.
  if (needed_bytes < window_bytes_ / 2 && !is_renewing_) {
    window_bytes_ = std::max(needed_bytes, min_window_bytes_);
    request_renewal();
  }
  schedule_review();
}

}  // namespace cairn::engine
