// DeviceLatency: notices a device that becomes slow while it runs, which is how most of them begin to die.
//
// Each interval brings the time that the device's requests took, in sum and in number. Two moving means follow: one
// over some ten busy intervals, one over some thousand, which is what the device is usually like. It is slow when it
// takes several times as long as it used to, or as the middle one of its peers does, and long enough to matter. A
// device that always was as slow as its load made it isn't: load comes and goes. Nor is one that has stalled once, or
// of which little is known yet.
//
//   takes more than    and that many times its usual time    such as
//   20 ms              5                                     a spinning disk that needs 40 ms for 8
//   5 ms               30                                    a flash disk that needs 5 ms for 0.1
//
// Load alone makes a flash disk wait for some ten others, and so does a busy processor: hence the 30, and hence nothing
// below 5 ms.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

namespace cairn::node {

class DeviceLatency {
 public:
  // Totals since the device was opened, of one kind of request.
  struct Totals {
    uint64_t count = 0;
    uint64_t us = 0;
  };

  // Once per interval.
  void sample(Totals totals);

  double recent_us() const { return recent_; }

  // Why the device is slow now. `peers`: the recent means of the others of this node. If it `may_rotate`, the
  // time of a seek is never slow.
  std::optional<std::string> slow(std::span<const double> peers, bool may_rotate = false) const;

 private:
  // Whether a device that takes `us` is slow where `normal` is what it should take.
  static bool is_slow(double us, double normal);
  bool is_unusual(double us) const { return intervals_ >= kLearning && is_slow(us, usual_); }
  // On average, and not only because of an interval or two.
  bool stays_slow(double normal) const;

  static constexpr uint32_t kLearning = 30;  // busy intervals before it is judged
  static constexpr uint32_t kRecent = 10;    // busy intervals
  static constexpr uint32_t kLeastSlow = 3;  // of those

  Totals last_;
  std::array<double, kRecent> latest_us_{};  // a ring
  double recent_ = 0;
  double usual_ = 0;
  uint32_t intervals_ = 0;  // that had requests
};

}  // namespace cairn::node
