#include "reactor/spin_budget.h"

#include <algorithm>
#include <utility>

namespace cairn {
namespace {

// The smallest budget worth a loop; below it the next step down is none.
constexpr Duration kStep = microseconds(5);
// How many sleeps a preemption counts. Few, so that one stray interrupt of a busy machine doesn't cost much.
constexpr int kHoldSleeps = 8;
constexpr int kLongestProbePause = 16;

}  // namespace

SpinBudget::SpinBudget(Mode mode, Duration wake_cost) : mode_(mode), wake_cost_(std::max(wake_cost, kStep)) {
  set_mode(mode);
}

void SpinBudget::set_mode(Mode mode) {
  mode_ = mode;
  hold_ = 0;
  probes_ = false;
  switch (mode) {
    case Mode::performance:
      budget_ = Duration{INT64_MAX};
      break;
    case Mode::economy:
      budget_ = Duration{};
      break;
    case Mode::automatic:
      budget_ = wake_cost_;
      break;
  }
}

void SpinBudget::idle_ended(Duration gap, bool slept) {
  if (mode_ != Mode::automatic) return;
  // No probe polls for that long. The thread was preempted, so the event does not show that polling pays.
  const bool probe_was_preempted = probes_ && gap > max() * 2;
  if (!slept && !probe_was_preempted) {
    if (!probes_ || gap <= budget_) return;  // the budget is right
    probes_ = false;
    probe_pause_ = 1;
    budget_ = std::min(max(), std::max(wake_cost_, gap * 2));
    return;
  }
  if (std::exchange(probes_, false)) probe_pause_ = std::min(2 * probe_pause_, kLongestProbePause);
  if (gap > max()) {
    hold_ = 0;  // whoever needed the core has had it
    budget_ = budget_ / 2;
    if (budget_ < kStep) budget_ = Duration{};
    plan_probe();
  } else if (hold_ > 0) {
    --hold_;
  } else {
    // Straight to what would have caught this one with some room, but not at once to the most.
    budget_ = std::min({max(), std::max(budget_ * 2, kStep), gap * 2});
    budget_ = std::max(budget_, kStep);
  }
}

void SpinBudget::plan_probe() {
  if (budget_ >= wake_cost_ || ++long_sleeps_ < probe_pause_) return;
  long_sleeps_ = 0;
  probes_ = true;
}

void SpinBudget::preempted() {
  // A probe hears of all that happened since the last one, and is over in a moment anyway.
  if (mode_ != Mode::automatic || probes_) return;
  budget_ = Duration{};
  hold_ = kHoldSleeps;
}

}  // namespace cairn
