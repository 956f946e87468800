// Demotion: whether a node should leave leadership to others, from a signal that may flicker.
//
//   fit ── a fault for 2 s ──▶ demoted ── no fault for the hold time ──▶ fit
//
// The hold time doubles with each demotion that follows soon after another, so a fault that comes and goes does not
// move leaders back and forth.
#pragma once

#include <algorithm>

#include "base/time.h"

namespace cairn::node {

class Demotion {
 public:
  void observe(bool faulty, Time now) {
    faulty_since_ = faulty ? std::min(faulty_since_, now) : Time::never();
    if (faulty && !demoted_ && faulty_since_ + kConfirmTime <= now) {
      const bool recurs = hold_ > Duration{} && now < held_until_ + kForgetTime;
      hold_ = recurs ? std::min(hold_ * 2, kLongestHold) : kFirstHold;
      demoted_ = true;
    }
    if (faulty && demoted_) held_until_ = now + hold_;
    demoted_ = demoted_ && now < held_until_;
  }

  bool is_demoted() const { return demoted_; }

 private:
  // Longer than a complaint about a node takes to be withdrawn after its restart.
  static constexpr Duration kConfirmTime = seconds(2);
  static constexpr Duration kFirstHold = seconds(5);
  static constexpr Duration kLongestHold = seconds(60);
  static constexpr Duration kForgetTime = seconds(120);

  bool demoted_ = false;
  Time faulty_since_ = Time::never();
  Duration hold_{};
  Time held_until_{};
};

}  // namespace cairn::node
