// Finds out from its requests whether a disk is slow. Latency alone does not tell, because a deep queue gives NVMe
// drives milliseconds too. So a reactor that sees high latency also measures what the whole disk completes meanwhile.
#pragma once

#include <atomic>
#include <cstdint>

#include "base/time.h"
#include "engine/block_device.h"

namespace cairn::engine {

// The verdict, which the reactors share.
class DiskSpeed {
 public:
  explicit DiskSpeed(bool rotational) : rotational_(rotational) {}
  bool is_slow() const { return rotational_ || found_slow_ns_.load(std::memory_order_relaxed) != 0; }

 private:
  friend class SpeedWatch;

  const bool rotational_;
  // cairn-allow(lock): never written while the disk is fast
  std::atomic<int64_t> found_slow_ns_{0};
  // cairn-allow(lock): with low latency, a reactor adds to it ten times a second
  alignas(64) std::atomic<int64_t> work_{0};
};

// One reactor's measurements. They take a window of 100 ms in which it has requests in flight.
class SpeedWatch {
 public:
  explicit SpeedWatch(DiskSpeed& disk) : disk_(disk) {}

  void on_submit(Time now);
  void on_complete(const IoRequest& request, Duration latency, Time now);
  // The last window had high latency, but at a rate that only a sound and fast disk reaches.
  bool is_fast_but_loaded() const { return fast_but_loaded_; }

 private:
  struct Window {
    Duration busy{};
    int64_t disk_work = 0;  // requests, or pieces of large ones, of all reactors; counted only if suspicious_
    int64_t transfers = 0;  // Flushes are left out: they take milliseconds on many fast disks.
    Duration latency{};     // of the transfers, in sum
  };

  void exchange_work(Time now);
  void judge(Time now);

  DiskSpeed& disk_;
  Window window_;
  uint32_t in_flight_ = 0;
  Time counted_until_{};
  Time exchanged_at_{};
  int64_t own_work_ = 0;   // not yet added to the disk's
  int64_t seen_work_ = 0;  // the disk's
  bool suspicious_ = false;
  bool fast_but_loaded_ = false;
  int64_t streak_ = 0;  // slow windows in a row; negative: fast ones
};

}  // namespace cairn::engine
