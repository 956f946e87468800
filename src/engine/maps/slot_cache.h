// SlotCache: which chunks have their slots in memory.
//
// Slots take 72 bytes a unit, that is 1.1 GiB for each TiB of data. Those of chunks that are in use stay, the others
// are read from the store when somebody wants them: one look-up there, before the reading or writing itself.
//
//   admit: pin, load ──▶ append ──▶ apply: changed, unpin ──▶ checkpoint: saved ──▶ unloaded, when there is no room
//
// docs/decisions/0030-maps-in-the-store.md says why.
//
// Invariant: a chunk without slots in memory stands in the store as it is. So whoever changes a chunk loads it first,
// and one that has changed stays until a checkpoint has saved it.
#pragma once

#include <tsl/robin_map.h>

#include <cstdint>
#include <set>

#include "base/metrics.h"
#include "engine/maps/chunk_map.h"
#include "engine/maps/chunk_pin.h"
#include "engine/maps/map_image.h"
#include "engine/scrub/damaged_pages.h"
#include "kv/ordered_store.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::engine {

class SlotCache final : public ChunkPinOwner {
 public:
  struct Map {
    ChunkMap& chunks;
    const MapImage& image;
    const DamagedPages& damaged;
    uint32_t unit_count = 0;
  };
  struct Metrics {
    Gauge& map_bytes;
    Counter& loads;
  };

  // `limit`: bytes of the whole map. What has to be there stays even beyond it.
  SlotCache(Loop& loop, kv::OrderedStore& store, const Map& map, uint64_t limit, const Metrics& metrics)
      : store_(store), map_(map), limit_(limit), metrics_(metrics), arrived_(loop) {}

  // From load() on, the chunk keeps its slots as long as the pin lives, also one that doesn't exist yet.
  ChunkPin pin(ChunkId chunk);
  void unpin(ChunkId chunk) override;

  bool has(ChunkId chunk) const;  // or there is no such chunk
  // Afterwards has(chunk), until the caller waits for something again. Errors: corrupt, those of the store, closed.
  Task<Result<void>> load(ChunkId chunk);

  // At opening: keeps the slots of a chunk that was just read if there is room.
  void offer(Chunk& chunk);
  // After each change of a chunk's slots, and before it is erased.
  void count(Chunk& chunk);
  void forget(Chunk& chunk);
  // Whoever looked at it won't come back soon.
  void done_with(ChunkId chunk);
  // Unloads some if the map takes too much; true when there is more to unload. Not within a caller's use of slots that
  // it hasn't pinned.
  bool shrink();
  // A checkpoint would let more of them go.
  bool is_crowded() const { return memory_bytes() > limit_ + limit_ / 8; }
  // After a checkpoint.
  void on_saved() { try_above_ = 0; }
  uint64_t memory_bytes() const;
  // shrink() enforces it.
  void set_limit(uint64_t limit) { limit_ = limit; }

  // For tests: loads everything, and nothing is unloaded until release_all().
  Task<Result<void>> hold_all();
  void release_all() { holding_all_ = false; }

  // Refuses to load, and waits for what is being loaded.
  Task<void> stop();

 private:
  Task<Result<void>> fetch(ChunkId chunk);
  bool may_go(ChunkId id, const Chunk& chunk) const;

  kv::OrderedStore& store_;
  const Map map_;
  uint64_t limit_;
  const Metrics metrics_;
  tsl::robin_map<ChunkId, uint32_t, ChunkHash> pins_;  // never walked through
  std::set<ChunkId> loading_;
  Event arrived_;  // one of them is there, or can't be
  uint64_t slot_bytes_ = 0;
  uint64_t try_above_ = 0;  // nothing could go when it was this much
  ChunkId hand_{};          // of the clock
  bool holding_all_ = false;
  bool stopping_ = false;
};

}  // namespace cairn::engine
