// A workload, and what it came to. The same for a target and for a local disk.
#pragma once

#include <algorithm>
#include <cstdint>

#include "tools/srpc/latency_histogram.h"

namespace cairn::bench {

struct Workload {
  bool writes = false;  // durable when they are answered
  uint32_t size = 4096;
  uint32_t depth = 1;  // of all queues together
  uint32_t queues = 1;
  bool near = false;  // each command by a queue whose reactor has its data
  bool sequential = false;
  bool sleeps = false;  // until the target answers, instead of polling
  double seconds = 3;
  uint64_t span = UINT64_MAX;  // of the disk's beginning, or all of it
  uint64_t seed = 1;
  bool one_pass = false;  // over the span in order, however long it takes, instead of at random for `seconds`
  uint64_t stride = 0;    // between the offsets at which commands begin; 0: their size

  uint64_t step() const { return stride == 0 ? size : stride; }
  // How many such offsets a disk has.
  uint64_t places(uint64_t disk_bytes) const {
    const uint64_t bytes = std::min(span, disk_bytes);
    return bytes < size ? 0 : (bytes - size) / step() + 1;
  }
};

struct Measured {
  srpc::tools::LatencyHistogram latency;
  double seconds = 0;
  double cpu_us = 0;  // of this process

  double per_second() const { return seconds == 0 ? 0 : static_cast<double>(latency.count()) / seconds; }
  double cpu_us_each() const { return latency.count() == 0 ? 0 : cpu_us / static_cast<double>(latency.count()); }
  double p_us(double part) const { return static_cast<double>(latency.percentile_ns(part)) / 1e3; }
  // Of another turn of the same workload.
  void add(const Measured& other) {
    latency.add(other.latency);
    seconds += other.seconds;
    cpu_us += other.cpu_us;
  }
};

}  // namespace cairn::bench
