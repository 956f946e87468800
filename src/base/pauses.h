// The pauses between the attempts of a retry or a poll. Backoff (reactor/backoff.h) and BlockingBackoff sleep them.
#pragma once

#include <algorithm>
#include <utility>

#include "base/time.h"

namespace cairn {

// Each pause is twice the one before, up to `longest`. With only `first`, all are equal.
struct Pauses {
  Duration first;
  Duration longest = first;
};

class PauseSequence {
 public:
  PauseSequence(Pauses pauses, Time deadline) : pauses_(pauses), deadline_(deadline), next_(pauses.first) {}

  bool has_ended(Time now) const { return now >= deadline_; }
  // When the next pause ends. The last one ends at the deadline, so that the last attempt is made then.
  Time next_end(Time now) {
    return std::min(now + std::exchange(next_, std::min(next_ * 2, pauses_.longest)), deadline_);
  }
  void reset() { next_ = pauses_.first; }

 private:
  Pauses pauses_;
  Time deadline_;
  Duration next_;
};

}  // namespace cairn
