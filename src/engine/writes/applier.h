// Applier: the effects of committed entries on the chunk map and everything that hangs on it. Can't fail: what an entry
// needs was taken when it was admitted.
#pragma once

#include "engine/shard/shard_state.h"
#include "engine/space/slot_units.h"

namespace cairn::engine {

class Applier {
 public:
  explicit Applier(ShardState& state) : state_(state), units_(state) {}

  void apply(PendingEntry& entry);

  // What apply() will look at for a write at `offset` is fetched while the write is under way: its slot, and, once
  // that has arrived, its unit's dirty pages. The chunk is pinned.
  void prefetch_slot(ChunkId chunk, uint32_t offset) const;
  void prefetch_dirty(ChunkId chunk, uint32_t offset) const;

 private:
  void dispatch(PendingEntry& entry);
  void write(PendingEntry& entry);
  void write_units(PendingEntry& entry, Chunk& chunk);
  void write_inline(PendingEntry& entry, Chunk& chunk);
  bool make_home(PendingEntry& entry, Chunk& chunk, uint32_t slot);
  void remove(const PendingEntry& entry);
  void discard(const PendingEntry& entry);
  void zero(const PendingEntry& entry);
  void clear_range(const PendingEntry& entry, Chunk& chunk, uint32_t from, uint32_t to);
  void clone(const PendingEntry& entry);
  void clone_range(const PendingEntry& entry, const Chunk* source);
  Chunk* find_overwritten(const Record& record) const;
  Chunk& changed_chunk(const Record& record, Chunk* overwritten = nullptr);
  mem::Buf own_page(mem::Buf page);

  ShardState& state_;
  SlotUnits units_;
};

}  // namespace cairn::engine
