// LatencyProbe: where the reads and writes of some chunks spend their time on this reactor's replicas. It measures only
// while somebody watches, and costs a request one comparison otherwise.
//
//   write   arrival ── queue ──▶ proposed ── device ──▶ durable here ── replication ──▶ applied
//   read    arrival ── replication (the leader confirms its term) ──▶ ── device, or cache ──▶ done
#pragma once

#include <cstdint>
#include <tuple>
#include <vector>

#include "base/time.h"
#include "engine/types.h"

namespace cairn::replica {

// Sums over the operations.
struct LatencyParts {
  uint64_t operations = 0;
  uint64_t queue_us = 0;
  uint64_t replication_us = 0;
  uint64_t device_us = 0;

  void add(Duration queue, Duration replication, Duration device);
  LatencyParts& operator+=(const LatencyParts& other);
  auto fields(this auto& self) { return std::tie(self.operations, self.queue_us, self.replication_us, self.device_us); }
};

class LatencyProbe {
 public:
  // Measures while it exists.
  class Watch {
   public:
    // `layers`: versioned chunks, each of which stands for all chunks of its family and version.
    Watch(LatencyProbe& probe, std::vector<engine::ChunkId> layers);
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;
    ~Watch();

    const LatencyParts& reads() const { return reads_; }
    const LatencyParts& writes() const { return writes_; }

   private:
    friend class LatencyProbe;
    bool covers(const engine::ChunkId& chunk) const;

    LatencyProbe& probe_;
    std::vector<engine::ChunkId> layers_;
    LatencyParts reads_;
    LatencyParts writes_;
  };

  // One read, from its construction to its destruction.
  class Read {
   public:
    Read(LatencyProbe& probe, const Clock& clock, const engine::ChunkId& chunk)
        : probe_(probe.is_active() ? &probe : nullptr), clock_(clock), chunk_(chunk) {
      if (probe_ != nullptr) arrived_ = clock.now();
    }
    Read(const Read&) = delete;
    Read& operator=(const Read&) = delete;
    ~Read() {
      if (probe_ != nullptr && started_ != Time::never()) probe_->add_read(chunk_, arrived_, started_, clock_.now());
    }

    // It may be served, and goes to the shard.
    void start() {
      if (probe_ != nullptr) started_ = clock_.now();
    }

   private:
    LatencyProbe* probe_;
    const Clock& clock_;
    const engine::ChunkId& chunk_;
    Time arrived_{};
    Time started_ = Time::never();
  };

  struct WriteTimes {
    Time arrived;
    Time proposed;
    Time durable;  // never: there is no other replica to wait for
    Time applied;
  };

  bool is_active() const { return !watches_.empty(); }
  void add_write(const engine::ChunkId& chunk, const WriteTimes& times);

 private:
  void add_read(const engine::ChunkId& chunk, Time arrived, Time started, Time done);

  std::vector<Watch*> watches_;
};

}  // namespace cairn::replica
