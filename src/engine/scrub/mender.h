// Mender: gives a unit with spoiled pages a new place with the right bytes.
//
// Never in place: the sectors may be failing, and a write that is torn or goes astray there would leave nothing to try
// again with. So the unit moves, except for pages without a source, which a later attempt may still read:
//
//   read the unit ─▶ spoiled pages from the cache or the RepairSource ─▶ write to a fresh unit, flush, read back
//      ─▶ the map says so, unless something has changed the unit meanwhile ─▶ the next checkpoint takes it along
//
// Until that checkpoint the store and the journal speak of the old unit, which stays as it is until then. Afterwards it
// is free like any other: the drive gives failing sectors another place when they are written.
//
// Each user of a shared unit is repaired by itself, but takes the replacement of an earlier one if the bytes are equal.
#pragma once

#include <vector>

#include "engine/journal/journal.h"
#include "engine/shard/shard_state.h"
#include "mem/buf.h"
#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::engine {

class Mender {
 public:
  class Listener {
   public:
    virtual Task<Result<void>> checkpoint() = 0;
    // The map changed without an entry: a checkpoint is due some time.
    virtual void on_unit_moved() = 0;

   protected:
    ~Listener() = default;
  };

  Mender(ShardState& state, Journal& journal, Listener& listener)
      : state_(state), journal_(journal), listener_(listener) {}

  // Unit number `index` of the chunk. Returns the mask of its pages that may still be corrupt. Of two that overlap, one
  // may fail.
  Task<uint16_t> mend(ChunkId chunk, uint32_t index, CancelToken token, const OfferedPages* offered = nullptr);

 private:
  // A slot whose repaired content is in memory.
  struct Repair {
    ChunkId chunk;
    uint32_t index = 0;
    std::vector<UnitSlot> places;  // before the repair
    UnitSlot whole;                // the pages that move
    mem::Buf content;
    const SlotWatch& watch;
  };

  Task<bool> settle(ChunkId chunk, uint32_t index);
  bool all_at_home(const std::vector<UnitSlot>& places) const;
  Task<uint16_t> gather(std::vector<UnitSlot> places, mem::Buf memory);
  Task<uint16_t> fill_in(ChunkId chunk, uint32_t index, std::vector<UnitSlot> places, uint16_t spoiled, mem::Buf memory,
                         const OfferedPages* offered, CancelToken token);
  Task<bool> write_and_check(UnitSlot slot, mem::Buf memory);
  Task<bool> share_replacement(const Repair* repair, mem::Buf scratch);
  Task<bool> write_replacement(const Repair* repair, uint64_t keep_free);
  bool is_current(const Repair& repair) const;
  // The slot takes over the caller's reference to `unit`.
  void take_over(const Repair& repair, Unit unit);

  ShardState& state_;
  Journal& journal_;
  Listener& listener_;
};

}  // namespace cairn::engine
