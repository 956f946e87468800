// UsageMeter: the load and the bytes of one group by window, for the balancer.
//
// A request only adds to counters. All else happens when somebody asks for a report, so an idle group costs nothing.
// The bytes of a window are estimated from the number of its chunks, because the engine counts space only by group.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>

#include "control/group_usage.h"
#include "control/placement.h"
#include "engine/shard.h"
#include "reactor/loop.h"

namespace cairn::replica {

class GroupHost;

class UsageMeter {
 public:
  // An empty read is part of a search through all layers, and says nothing about its volume.
  void count_read(const engine::ChunkId& chunk, uint64_t bytes, bool is_miss = false) {
    const uint64_t weight = (is_miss ? kMissWeight : 1) * cost_of(bytes);
    count(chunk, cost_of(bytes), bytes == 0 ? 0 : weight);
  }
  void count_write(const engine::ChunkId& chunk, uint64_t bytes) {
    count(chunk, kWriteCost * cost_of(bytes), kWriteCost * cost_of(bytes));
  }

  // What is measured. The meter starts over when this changes.
  struct Subject {
    control::PoolId pool{};
    engine::HashRange range{};
    engine::Term term{};

    bool operator==(const Subject&) const = default;
  };
  // At any rate of calls.
  void sample(const Subject& subject, uint64_t stored_bytes, Time now);

  // The chunks to list next, as for Shard::list_group(). None: the counts are recent enough.
  struct Listing {
    engine::ChunkId after;
    engine::ChunkId until;
  };
  std::optional<Listing> next_listing() const { return listing_; }
  void add_listed(const engine::ListStep& step);

  // As of the last sample.
  control::GroupUsage usage() const;

 private:
  // A leader also journals and replicates a write.
  static constexpr uint64_t kWriteCost = 3;
  // A volume tries its own layer before it reads from a snapshot or an image (block::LayeredData). So the miss
  // identifies the volume, and must outweigh the read that follows.
  static constexpr uint64_t kMissWeight = 9;
  static uint64_t cost_of(uint64_t bytes) { return 1 + (bytes >> 15); }

  struct WindowCounts {
    uint64_t cost = 0;  // since the last sample
    // The weights of requests by a hash of their layer, which stands for their volume.
    std::array<uint64_t, 8> layers{};
    double load = 0;
    uint64_t chunks = 0;
    uint64_t listed_chunks = 0;
    double shared = 0;  // the part of the load that is not from the busiest volume
  };

  void count(const engine::ChunkId& chunk, uint64_t cost, uint64_t weight);
  void fold(Time now);
  void begin_listing(Time now);

  std::optional<Subject> subject_;
  Time began_{};
  Time folded_{};
  uint64_t cost_ = 0;
  double load_ = 0;
  std::map<engine::Window, WindowCounts> windows_;

  uint64_t stored_bytes_ = 0;
  std::optional<Listing> listing_;
  bool has_listed_ = false;
  Time listed_at_{};
  uint64_t listed_at_bytes_ = 0;
};

// Samples the meters of the groups that this reactor leads. Its work is bounded.
Task<void> measure_usage(GroupHost* host, Loop* loop);

}  // namespace cairn::replica
