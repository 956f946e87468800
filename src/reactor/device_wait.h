// DeviceWait: whether a reactor with nothing else to do polls until its devices answer, or sleeps.
//
// Polling saves the wake-up, as a rule. But a device answers by an interrupt, and in a virtual machine that can take
// longer to a processor that runs than to one that sleeps; and where there are few cores, whoever polls may hold the
// one that the device's own work needs. No rule knows that beforehand, so both are tried, now and then, on the requests
// that there are anyway: what the median of them takes decides.
//
//   ... requests ...│ usual │ other │ usual │ other │ usual │ other │... requests, twice as many as before ...
//                           └ not better: enough            └ better each time: changed
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "base/time.h"

namespace cairn {

class DeviceWait {
 public:
  // A request to a device has begun; has ended.
  void began() { ++under_way_; }
  void ended(Duration took);

  uint64_t under_way() const { return under_way_; }
  bool busy() const { return under_way_ > 0; }
  // Whether to sleep now rather than poll.
  bool sleeps() const { return sleeps_ && busy(); }

 private:
  static constexpr size_t kSamples = 48;
  static constexpr size_t kSettling = 16;  // requests at the beginning of a turn that aren't looked at
  static constexpr int kTurns = 3;         // of the other way, all of them better
  static constexpr uint64_t kFirstPause = 256;
  static constexpr uint64_t kLongestPause = 65'536;

  void begin_turn(bool sleeps);
  void end_trial(bool change);
  int64_t median();

  uint64_t under_way_ = 0;
  bool usually_sleeps_ = false;
  bool sleeps_ = false;           // in this turn
  uint64_t pause_ = kFirstPause;  // in requests, between two trials
  uint64_t left_ = kFirstPause;   // of it, or of the requests that aren't looked at
  bool trying_ = false;
  int better_ = 0;
  int64_t usual_ns_ = 0;  // what the usual way took in its last turn
  std::array<int64_t, kSamples> samples_ns_{};
  size_t sampled_ = 0;
};

}  // namespace cairn
