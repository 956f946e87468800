// IoMetrics: the reads and writes of file data, of all NFS versions together.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/metrics.h"
#include "base/time.h"

namespace cairn::nfs {

class IoMetrics {
 public:
  explicit IoMetrics(Registry& registry)
      : reads_(registry, R"(operation="read")"), writes_(registry, R"(operation="write")") {}

  void add_read(uint64_t bytes, Duration took) { reads_.add(bytes, took); }
  void add_write(uint64_t bytes, Duration took) { writes_.add(bytes, took); }

 private:
  class Direction {
   public:
    Direction(Registry& registry, std::string_view label)
        : bytes_(registry.counter("nfs_io_bytes_total", "Bytes of file data that clients have read or written", label)),
          time_(registry.histogram("nfs_io_seconds", "Latency of successful reads and writes", label)) {}

    void add(uint64_t bytes, Duration took) {
      bytes_.add(bytes);
      time_.record_us(static_cast<uint64_t>(took.us()));
    }

   private:
    Counter& bytes_;
    Histogram& time_;
  };

  Direction reads_;
  Direction writes_;
};

}  // namespace cairn::nfs
