// BoundedClock: a calendar that knows how far it may be wrong. Whatever deletes or unlocks data goes by its bounds.
#pragma once

#include <cstdint>

#include "base/time.h"

namespace cairn {

// Invariant: earliest_unix_ns() <= unix_ns() <= latest_unix_ns().
class BoundedClock : public WallClock {
 public:
  // This time has certainly come. It decides whether something has expired.
  virtual int64_t earliest_unix_ns() const = 0;
  // It is not later than this. For timestamps from which an age or a retention is counted.
  virtual int64_t latest_unix_ns() const = 0;
  // How far latest_unix_ns() may be ahead, while nothing decides between two opinions.
  virtual Duration disagreement() const { return {}; }
};

// A clock without bounds is taken to be exact.
inline int64_t earliest_unix_ns(const WallClock& clock) {
  const auto* bounded = dynamic_cast<const BoundedClock*>(&clock);
  return bounded != nullptr ? bounded->earliest_unix_ns() : clock.unix_ns();
}

inline int64_t latest_unix_ns(const WallClock& clock) {
  const auto* bounded = dynamic_cast<const BoundedClock*>(&clock);
  return bounded != nullptr ? bounded->latest_unix_ns() : clock.unix_ns();
}

inline Duration disagreement_of(const WallClock& clock) {
  const auto* bounded = dynamic_cast<const BoundedClock*>(&clock);
  return bounded != nullptr ? bounded->disagreement() : Duration();
}

}  // namespace cairn
