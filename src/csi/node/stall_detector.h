// Notices a disk whose I/O makes no progress although its paths are live, as when its data has no quorum. The kernel
// retries such I/O for ever, and reports no error. Thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "base/time.h"

namespace cairn::csi {

// A disk's counters, summed over its paths.
struct DiskActivity {
  struct Direction {
    uint64_t in_flight = 0;
    uint64_t sectors = 0;  // an attempt that fails over to another path adds none
  };
  std::array<Direction, 2> directions{};  // reads; writes and discards

  // The files `stat` and `inflight` of one path.
  void add(std::string_view stat, std::string_view in_flight);
};

class StallDetector {
 public:
  // Longer than a failover takes.
  static constexpr Duration kStallTime = seconds(30);

  // Whether all samples since kStallTime ago or earlier have had I/O in flight, and none has ended.
  bool is_stalled(const std::string& device, const DiskActivity& activity, Time now);

 private:
  struct Progress {
    bool waiting = false;
    uint64_t sectors = 0;
    Time since{};
  };

  std::mutex mutex_;
  std::map<std::string, std::array<Progress, 2>> disks_;  // the kernel reuses names, which bounds it
};

}  // namespace cairn::csi
