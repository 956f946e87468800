#include "reactor/idle_policy.h"

#include <utility>

namespace cairn {
namespace {

// After a sleep the next is expected for so long.
constexpr Duration kSleepy = milliseconds(1);
// The kernel's housekeeping takes the core some hundred times a second, for microseconds. It doesn't need us to sleep.
constexpr int64_t kStrayPreemptions = 2;

}  // namespace

void IdlePolicy::set_mode(Mode mode) {
  for_peers_.set_mode(mode);
  for_devices_.set_mode(mode);
  sleepy_until_ = {};
}

bool IdlePolicy::polls_on(Duration idle) const {
  if (!devices_.busy()) return for_peers_.polls_on(idle);
  if (for_devices_.mode() == Mode::automatic && devices_.sleeps()) return false;
  return for_devices_.polls_on(idle);
}

void IdlePolicy::polled(Duration round) {
  worked(round);
  waited_for_device_ = devices_.busy();
  if (!devices_.busy() && round > for_peers_.wake_cost()) held_up_ = true;
  if (round > for_devices_.max()) core_is_needed_ = true;
}

void IdlePolicy::woke(Time now) {
  slept_ = true;
  waited_for_device_ = devices_.busy();
  sleepy_until_ = now + kSleepy;
}

void IdlePolicy::idle_ended(Duration gap) {
  if (devices_.busy()) devices_worked_ = true;
  if (devices_.under_way() > 1) core_is_needed_ = true;
  const bool slept = std::exchange(slept_, false);
  // A peer that needs this very core sends only once we sleep: it would always seem that a little more had caught it.
  if (slept && !waited_for_device_ && shares_core_ && for_peers_.budget() >= for_peers_.max() / 2) {
    return for_peers_.preempted();
  }
  (waited_for_device_ ? for_devices_ : for_peers_).idle_ended(gap, slept);
}

void IdlePolicy::looked_for_preemption(int64_t times) {
  const bool preempted = times > 0;
  const bool stray = times <= kStrayPreemptions && longest_round_ <= for_peers_.max();
  if (preempted && (core_is_needed_ || !devices_worked_)) for_devices_.preempted();
  // The kernel doesn't say when it was, but a round that finds nothing is short unless the core is gone.
  if (preempted && !stray && (held_up_ || !devices_worked_)) for_peers_.preempted();
  shares_core_ = preempted && devices_worked_;
  longest_round_ = {};
  devices_worked_ = false;
  held_up_ = false;
  core_is_needed_ = false;
}

}  // namespace cairn
