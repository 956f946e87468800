#include "block/offer_voider.h"

#include <utility>

#include "block/direct/guest_record.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::block {
namespace {

// The destination of a live migration reads the offer in less time.
constexpr Duration kOfferCheckInterval = seconds(5);
constexpr Duration kOfferCheckRetryPause = milliseconds(250);
constexpr Duration kLastOfferCheckTime = seconds(1);

}  // namespace

void OfferVoider::note_change(Id128 volume, const std::shared_ptr<State>& state) {
  state->has_changed = true;
  if (!std::exchange(state->is_watched, true)) scope_.spawn(&OfferVoider::watch, this, volume, state);
}

Task<void> OfferVoider::watch(Id128 volume, std::shared_ptr<State> state) {
  Loop& loop = scope_.loop();
  uint64_t seen = 0;
  bool is_first_or_last = true;
  while (state->has_changed || seen != 0) {
    const bool has_changed = std::exchange(state->has_changed, false);
    seen = co_await check(volume, seen, has_changed && is_first_or_last);
    if (!has_changed) {
      // An offer that is left is newer than all changes, so the next change must void it at once.
      seen = 0;
      is_first_or_last = true;
      continue;
    }
    Deadline next(loop, loop.now() + kOfferCheckInterval);
    const Result<void> closing = co_await closing_.wait(next.token());
    is_first_or_last = closing.code() == Errc::ok;
  }
  state->is_watched = false;
}

Task<uint64_t> OfferVoider::check(Id128 volume, uint64_t seen, bool voids_unseen) {
  const CancelToken cancel = scope_.token();
  const auto left = co_await retry(
      scope_.loop(), {kOfferCheckRetryPause}, Time::never(), cancel,
      [&] { return void_stored_offer(client_, volume, seen, voids_unseen, {.cancel = cancel}); },
      [](Errc) { return true; });
  co_return left.value_or(0);
}

Task<void> OfferVoider::close() {
  closing_.set();
  Loop& loop = scope_.loop();
  (void)co_await poll_until(loop, {milliseconds(1)}, loop.now() + kLastOfferCheckTime, {},
                            [this] { return scope_.running() == 0; });
  co_await scope_.close();
}

}  // namespace cairn::block
