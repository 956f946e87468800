#include "block/volumes/throttle.h"

#include <algorithm>

#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

// How soon those who wait look at new limits.
constexpr Duration kThrottleLook = milliseconds(100);

}  // namespace

void Throttle::set(std::shared_ptr<Budgets> budgets) {
  if (budgets == budgets_) return;
  budgets_ = std::move(budgets);
  begin_anew();
}

void Throttle::begin_anew() {
  // What has no limit lasts for ever.
  const auto begin_with = [this](const Budget Budgets::* of) {
    return budgets_ != nullptr && ((*budgets_).*of).unlimited() ? UINT64_MAX : 0;
  };
  operations_ = begin_with(&Budgets::operations);
  bytes_ = begin_with(&Budgets::bytes);
}

Time Throttle::take(Budget& budget, uint64_t& left, uint64_t units) {
  Time from{};
  if (left < units) {
    const uint64_t wanted = std::max(units - left, budget.portion());
    from = budget.take(wanted, loop_.now());
    left += wanted;
  }
  left -= units;
  return from;
}

Task<Result<void>> Throttle::pass(uint64_t bytes, CancelToken cancel) {
  if (Result<void> taken = co_await turn_.take(1, cancel); !taken) {
    // A caller that cancels with `busy` executes its request without waiting, so later requests wait in its place.
    if (taken.code() == Errc::busy && budgets_ != nullptr) {
      if (!budgets_->operations.unlimited()) budgets_->operations.take(1, loop_.now());
      if (!budgets_->bytes.unlimited()) budgets_->bytes.take(bytes, loop_.now());
    }
    co_return taken;
  }
  const Turn turn(turn_);
  std::shared_ptr<Budgets> kept;
  while (budgets_ != kept) {
    kept = budgets_;
    if (kept == nullptr) break;
    const Time from = std::max(take(kept->operations, operations_, 1), take(kept->bytes, bytes_, bytes));
    if (loop_.now() >= from) continue;
    if (co_await poll_until(loop_, {kThrottleLook}, from, cancel, [&] { return budgets_ != kept; })) continue;
    if (!cancel.cancelled()) continue;
    // The rest of the portion isn't earned yet: the next one must not use it now.
    begin_anew();
    co_return Error(cancel.reason());
  }
  co_return Result<void>{};
}

}  // namespace cairn::block
