#include "reactor/idle_policy.h"

#include <utility>

namespace cairn {
namespace {

// After a sleep for a device the next is expected for so long.
constexpr Duration kSleepy = milliseconds(1);

}  // namespace

void IdlePolicy::set_mode(Mode mode) {
  for_peers_.set_mode(mode);
  for_devices_.set_mode(mode);
  sleepy_until_ = {};
}

bool IdlePolicy::polls_on(Duration idle) const {
  if (!devices_.busy()) return for_peers_.budget() > idle;
  if (for_devices_.mode() == Mode::automatic && devices_.sleeps()) return false;
  return for_devices_.budget() > idle;
}

void IdlePolicy::polled(Duration round) {
  if (!devices_.busy() && round > for_peers_.wake_cost()) held_up_ = true;
  if (round > for_devices_.max()) core_is_needed_ = true;
}

void IdlePolicy::woke(Time now) {
  sleep_ = devices_.busy() ? Sleep::for_device : Sleep::for_peer;
  if (devices_.busy()) sleepy_until_ = now + kSleepy;
}

void IdlePolicy::idle_ended(Duration gap) {
  if (devices_.busy()) devices_worked_ = true;
  if (devices_.under_way() > 1) core_is_needed_ = true;
  const Sleep sleep = std::exchange(sleep_, Sleep::none);
  // A peer that needs this very core sends only once we sleep: it would always seem that a little more had caught it.
  if (sleep == Sleep::for_peer && shares_core_ && for_peers_.budget() >= for_peers_.max() / 2) {
    return for_peers_.preempted();
  }
  (sleep == Sleep::for_device ? for_devices_ : for_peers_).idle_ended(gap, sleep != Sleep::none);
}

void IdlePolicy::looked_for_preemption(bool preempted) {
  if (preempted && (core_is_needed_ || !devices_worked_)) for_devices_.preempted();
  // The kernel doesn't say when it was, but a round that finds nothing is short unless the core is gone.
  if (preempted && (held_up_ || !devices_worked_)) for_peers_.preempted();
  shares_core_ = preempted && devices_worked_;
  devices_worked_ = false;
  held_up_ = false;
  core_is_needed_ = false;
}

}  // namespace cairn
