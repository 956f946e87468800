#include "engine/scrub/scrub_pace.h"

#include <algorithm>
#include <utility>

#include "engine/scrub_turns.h"

namespace cairn::engine {
namespace {

constexpr Duration kScrubTurnTime = milliseconds(200);
// What takes longer has waited for clients. To rest for that too would starve the scrub of a busy disk.
constexpr Duration kLongestScrubRead = milliseconds(20);
constexpr int64_t kScheduledRestFactor = 9;

}  // namespace

Task<void> ScrubPace::begin_step(bool requested, CancelToken token) {
  Loop& loop = state_.context.loop;
  requested_ = requested;
  ScrubTurns* turns = state_.context.device.scrub_turns();
  if (turns == nullptr || spent_ >= kScrubTurnTime) end_turn();
  turns_ = turns;
  if (turns == nullptr) co_await yield_to_clients(token);
  while (turns != nullptr) {
    const Duration pause = turns->ask(this, loop.now());
    if (pause.ns == 0 || !co_await loop.sleep(pause, token)) break;
  }
  step_began_ = loop.now();
}

void ScrubPace::end_step(uint32_t reads) {
  const Duration took = state_.context.loop.now() - step_began_;
  spent_ = spent_ + (turns_ == nullptr ? took : std::min(took, kLongestScrubRead * reads));
}

void ScrubPace::end_turn() {
  if (turns_ == nullptr) return;
  const Duration rest = std::exchange(spent_, {}) * (requested_ ? 1 : kScheduledRestFactor);
  turns_->leave(this, state_.context.loop.now(), {.if_idle = requested_ ? Duration{} : rest, .if_clients_came = rest});
  turns_ = nullptr;
}

Task<void> ScrubPace::yield_to_clients(CancelToken token) {
  const Duration rest = std::exchange(spent_, {}) * (requested_ ? 0 : kScheduledRestFactor);
  if (rest.ns > 0) (void)co_await state_.context.loop.sleep(rest, token);
  if (state_.yields()) (void)co_await state_.options.pace->admit(kUnitBytes, token, BackgroundPace::Work::other);
}

}  // namespace cairn::engine
