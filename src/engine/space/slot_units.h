// SlotUnits: the units behind a chunk's slots, while the applier changes them.
//
// A unit that several slots name is never written to. The first small write to such a slot takes a fresh unit for the
// slot, and the pages that are not written stay where they are (Inherited); no data moves:
//
//     before            A:p written                       A:q written        B deleted
//     A ─┐              A ─▶ │p      │ fresh              A ─▶ │p q    │     A ─▶ │p q    │
//        ├─▶ │pqrs│       └▶ │ q r s │ ◀─ B                 └▶ │   r s │       └▶ │   r s │
//     B ─┘
//
// A unit with one name is written in place, whoever had it before: those maps are gone for good, since a replay that
// meets them meets their end, too.
#pragma once

#include "engine/shard/shard_state.h"

namespace cairn::engine {

class SlotUnits {
 public:
  explicit SlotUnits(ShardState& state) : state_(state) {}

  // `by`: the batch of the entry that does it.

  // The slot is a hole.
  void clear(Chunk& chunk, uint32_t slot, Lsn by);
  // These pages of the slot are holes.
  void clear_pages(Chunk& chunk, uint32_t slot, uint16_t pages, Lsn by);
  // The slot can take small writes: it has a unit, and nobody else names that.
  bool has_own(const Chunk& chunk, uint32_t slot) const;
  // It gets one.
  void give_own(Chunk& chunk, uint32_t slot, Unit fresh, Lsn by);
  // Without a journal entry, the slot or some of its inherited pages move to a durable copy.
  void relocate(Chunk& chunk, uint32_t slot, const UnitSlot& copy, Lsn by);
  void relocate_inherited(Chunk& chunk, Inherited copy, Lsn by);
  // Where the page is written to, in the slot's own unit. Its bit and CRC are the caller's, and so is what the cache
  // has of that place: the caller makes the page dirty, or erases it there.
  HomePage place(Chunk& chunk, uint32_t page, Lsn by);
  // The slot becomes what the other chunk's is; it was a hole.
  void share(Chunk& chunk, uint32_t slot, const Chunk& source, uint32_t source_slot);
  // All slots; the chunk had none.
  void share_all(Chunk& chunk, const Chunk& source);

 private:
  void drop(Unit unit, Lsn by);
  void protect_inherited(const Chunk& chunk, uint32_t slot, Lsn by);
  void forget(HomePage home);
  void take_out(Slots::Body& body, uint32_t slot, uint16_t pages, Lsn by);

  ShardState& state_;
};

}  // namespace cairn::engine
