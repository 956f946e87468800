// SlotCache: which chunks have their slots in memory.
//
// Slots take 80 bytes a unit, that is 1.25 GiB for each TiB of data. Those of chunks that are in use stay, the others
// are read from the store when somebody wants them: one look-up there, before the reading or writing itself.
//
//   admit: pin, load ──▶ append ──▶ apply: changed, unpin ──▶ checkpoint: saved ──▶ unloaded, when there is no room
//
// docs/design/engine.md says why.
//
// Invariant: a chunk without slots in memory stands in the store as it is. So whoever changes a chunk loads it first,
// and one that has changed stays until a checkpoint has saved it.
#pragma once

#include <tsl/robin_map.h>

#include <cstdint>
#include <functional>
#include <set>
#include <utility>

#include "base/metrics.h"
#include "engine/maps/chunk_map.h"
#include "engine/maps/chunk_pin.h"
#include "engine/maps/map_image.h"
#include "engine/maps/stored_index.h"
#include "engine/maps/stored_maps.h"
#include "engine/scrub/damaged_pages.h"
#include "kv/ordered_store.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::engine {

class SlotCache final : public ChunkPinOwner {
 public:
  struct Map {
    ChunkMap& chunks;
    const MapImage& image;
    StoredIndex& index;
    DamagedPages& damaged;
    uint32_t unit_count = 0;
  };
  struct Metrics {
    Gauge& map_bytes;
    Counter& loads;
  };

  // `limit`: bytes of the cache and the index together, but the cache gets at least a quarter. Pinned and changed maps
  // stay even beyond it.
  SlotCache(Loop& loop, kv::OrderedStore& store, const Map& map, uint64_t limit, const Metrics& metrics)
      : loop_(loop), store_(store), map_(map), limit_(limit), metrics_(metrics), arrived_(loop) {}

  // Called when a map references other units than the index counts, so that units in use may seem free.
  void set_on_wrong_units(std::function<void(Error)> handler) { on_wrong_units_ = std::move(handler); }

  // From load() on, the chunk keeps its slots as long as the pin lives, also one that doesn't exist yet.
  ChunkPin pin(ChunkId chunk);
  void unpin(ChunkId chunk) override;

  bool has(ChunkId chunk) const;  // or there is no such chunk
  // Afterwards has(chunk), until the caller waits for something again. Errors: corrupt, those of the store, closed.
  Task<Result<void>> load(ChunkId chunk);
  // Loads in the background, unless many loads are in flight. A later load() reports any error.
  void start_load(ChunkId chunk, Scope& scope);
  // Between these two calls, every load() of the chunk waits, so that its stored map can be replaced.
  Task<void> block_loads(ChunkId chunk);
  Task<Result<void>> load_and_unblock(ChunkId chunk);

  // At opening: keeps the slots of a chunk that was just read if there is room.
  void offer(ChunkId id, Chunk chunk);
  // After each change of a chunk's slots, and before it is erased.
  void count(Chunk& chunk);
  void forget(Chunk& chunk);
  // Whoever looked at it won't come back soon.
  void done_with(ChunkId chunk);
  // Evicts a few maps if the cache takes too much. Not within a caller's use of a chunk that it hasn't pinned.
  void shrink();
  // Evicts as many as it takes, for example after a checkpoint.
  Task<void> trim();
  // The cache is full, and a checkpoint would let much of it go.
  bool is_crowded() const;
  // Changed maps exceed the limit, so further changes must wait for a checkpoint.
  bool is_overfull() const;
  uint64_t memory_bytes() const;
  // trim() enforces it.
  void set_limit(uint64_t limit) { limit_ = limit; }

  // For tests: loads everything, and nothing is unloaded until release_all().
  Task<Result<void>> hold_all();
  void release_all() { holding_all_ = false; }

  // Refuses to load, and waits for what is being loaded.
  Task<void> stop();

 private:
  Task<Result<void>> fetch(ChunkId chunk);
  Result<Chunk> decode_and_verify(const Result<StoredMap>& values, const IndexEntry& entry);
  bool may_go(ChunkId id, const Chunk& chunk) const;
  uint64_t budget() const;

  Loop& loop_;
  kv::OrderedStore& store_;
  const Map map_;
  uint64_t limit_;
  const Metrics metrics_;
  tsl::robin_map<ChunkId, uint32_t, ChunkHash> pins_;  // never walked through
  std::set<ChunkId> loading_;
  Event arrived_;  // one of them is there, or can't be
  std::function<void(Error)> on_wrong_units_;
  uint64_t slot_bytes_ = 0;
  uint64_t passed_ = 0;     // chunks that the hand has passed since the last eviction
  uint64_t try_above_ = 0;  // nothing could go when it was this much
  ChunkId hand_{};          // of the clock
  bool holding_all_ = false;
  bool stopping_ = false;
};

}  // namespace cairn::engine
