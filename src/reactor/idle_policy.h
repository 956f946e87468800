// IdlePolicy: whether a reactor that has nothing to do polls on or sleeps.
//
// A request makes it wait twice, and the one wait says nothing about the other:
//
//   ── for a peer ──│ command │── for a device ──│ answer │── for a peer ──
//
// A disk that takes a millisecond is slept for, and its host may still send the next command within microseconds. And
// the kernel's threads that serve a device take the core from the reactor, but are done when it answers. So each wait
// has a budget of its own (spin_budget.h), and learns only from its own gaps.
//
// A lost core ends polling for devices, but for one case: the threads that serve a lone request run for microseconds,
// one after the other, and each would first have to wake the core. For them the reactor stays awake and gives way.
#pragma once

#include <algorithm>

#include "base/time.h"
#include "reactor/device_wait.h"
#include "reactor/spin_budget.h"

namespace cairn {

class IdlePolicy {
 public:
  IdlePolicy(Mode mode, Duration wake_cost) : for_peers_(mode, wake_cost), for_devices_(mode, wake_cost) {}

  void set_mode(Mode mode);
  const SpinBudget& for_peers() const { return for_peers_; }
  // Devices tell it of their requests.
  DeviceWait& devices() { return devices_; }

  // Whether to look again, `idle` after the last event.
  bool polls_on(Duration idle) const;
  // Whether to offer the core to other threads before that.
  bool gives_way() const { return shares_core_ && devices_.busy(); }
  // Whether the reactor is likely to stay awake. If not, sockets keep their notifications: to give one up and to arm it
  // again for each sleep costs more than trying the socket saves.
  bool stays_awake(Time now) const { return for_peers_.polls() && now >= sleepy_until_; }

  // A round has found nothing, and took so long; has found something.
  void polled(Duration round);
  void worked(Duration round) { longest_round_ = std::max(longest_round_, round); }
  // A sleep has ended, and nothing has been looked at yet.
  void woke(Time now);
  // An event has ended an idle gap.
  void idle_ended(Duration gap);
  // Now and then: how often the kernel has taken the core since the last time.
  void looked_for_preemption(int64_t times);

 private:
  SpinBudget for_peers_;
  SpinBudget for_devices_;
  DeviceWait devices_;
  bool slept_ = false;  // since the last event
  bool waited_for_device_ = false;
  Time sleepy_until_;
  bool shares_core_ = false;  // at the last look for preemption, and perhaps only with devices
  // Since the last look for preemption:
  Duration longest_round_;
  bool devices_worked_ = false;
  bool held_up_ = false;         // while polling for a peer
  bool core_is_needed_ = false;  // by more than the threads that serve one request
};

}  // namespace cairn
