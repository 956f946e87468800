// What the module needs from its process. A node, an offline command and the simulator each provide it.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>

#include "base/rng.h"
#include "base/time.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::backup {

// Runs hashing, compression, encryption and blocking file I/O off the loop.
class Executor {
 public:
  virtual ~Executor() = default;
  // Cannot be cancelled, so `work` may refer to the caller's frame. It must not use the loop or an Rng, nor copy or
  // free a mem::Buf. Calls may overlap. Each costs two thread switches, so pass about 1 MiB of work.
  virtual Task<void> run(std::function<void()> work) = 0;
};

// Runs the work on the loop, for the simulator and tests.
class InlineExecutor final : public Executor {
 public:
  explicit InlineExecutor(Loop& loop) : loop_(loop) {}
  Task<void> run(std::function<void()> work) override {
    co_await loop_.yield();
    work();
  }

 private:
  Loop& loop_;
};

// For the simulator to find.
enum class PlantedBug : uint8_t { none, prune_ignores_older_backups };

// Readers depend on none of these values. Tests shrink them to reach every case with little data.
struct Tuning {
  size_t pack_bytes = size_t{32} << 20;
  size_t node_bytes = size_t{16} << 10;
  uint64_t checkpoint_bytes = uint64_t{1} << 30;
  size_t concurrent_jobs = 2;
  Duration prune_grace = seconds(86400);
  Duration tick = seconds(1);            // of the scheduler
  Duration standby_poll = seconds(60);   // for new backups
  Duration retry_timeout = seconds(60);  // without progress, after which a job fails
  PlantedBug planted_bug = PlantedBug::none;
  size_t prune_batch_packs = 16384;
  size_t cache_nodes = 1024;                        // of each open tree
  size_t compression_batches = 8;                   // in flight, of 1 MiB each
  uint64_t least_share_bytes = uint64_t{16} << 20;  // that a scheduled run reads back of each source

  // The defaults suit 8 GiB. Below that they shrink, so that backups fit the sixteenth that a node leaves for its heap.
  static Tuning for_memory(uint64_t memory_bytes) {
    const size_t halves = std::clamp<uint64_t>(memory_bytes >> 29, 1, 16);  // of a GiB
    return {.pack_bytes = halves * (size_t{2} << 20),
            .concurrent_jobs = halves < 4 ? 1U : 2U,
            .cache_nodes = std::max<size_t>(halves * 64, 256),
            .compression_batches = std::max<size_t>(halves / 2, 2)};
  }
};

// Copied freely. What it refers to outlives the module's objects, which all belong to the loop's thread.
struct Environment {
  Loop& loop;
  const WallClock& wall;  // in a cluster, the quorum's BoundedClock
  Rng& secrets;           // fit for keys
  Executor& executor;
  Tuning tuning{};
};

}  // namespace cairn::backup
