// IoScheduler: decides which request a slow disk gets next, and how many it has at a time. It has no clock or lock.
//
//   journal    8 ─┐
//   client     4 ─┼─ by weight ─▶ in flight: about 60 ms of work ◀─ the metadata store, without waiting
//   internal   2 ─┤
//   background 1 ─┘
//
// Beside clients, reads of the lower classes get a quarter of the depth. So do their writes beside a large write.
//
// Invariant: after next() has returned nothing, a request waits only if another one is in flight.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "base/time.h"
#include "engine/block_device.h"

namespace cairn::engine {

class UringDevice;

class IoScheduler {
 public:
  static constexpr uint32_t kMinDepth = 8;
  static constexpr uint32_t kMaxDepth = 64;
  static constexpr uint32_t kBacklogRequests = 64;

  struct Queued {
    IoRequest* request = nullptr;
    UringDevice* owner = nullptr;
  };

  void add(Queued queued);
  // The request is in flight from then on.
  std::optional<Queued> next(Time now);
  // Counts a request that does not wait for its turn.
  void add_in_flight(const IoRequest& request, Time now);
  // Returns how much of its latency would be normal for a sound hard disk with the same load. None: it was sent before
  // the disk was known to be slow.
  std::optional<Duration> complete(const IoRequest& request, Time now);

  bool has_read_backlog() const;
  Time oldest() const { return in_flight_.empty() ? Time::never() : in_flight_.front().sent; }
  Time saturated_at() const { return saturated_at_; }

 private:
  struct Lane {
    std::deque<Queued> waiting;
    uint64_t bytes = 0;
    Duration start_tag{};  // of its first request, as in start-time fair queueing
  };
  struct InFlight {
    const IoRequest* request = nullptr;
    Time sent;
    Duration work_before;
  };

  bool has_room(Time now) const;

  std::array<Lane, 4> lanes_;        // by IoClass
  std::vector<InFlight> in_flight_;  // oldest first
  double depth_ = kMinDepth;
  Duration virtual_time_{};
  Duration work_{};       // the nominal cost of all completed requests
  Duration unflushed_{};  // that of the writes since the last flush
  Time saturated_at_{};
  Time next_step_by_{};  // of a large write
};

}  // namespace cairn::engine
