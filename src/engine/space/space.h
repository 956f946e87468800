// Space: the states of allocation units, and their sums.
//
//              take            applied               superseded             checkpoint, readers gone
//    free ───────────▶ pending ───────▶ used ──────────────────▶ freeing ──────────────────────────▶ free
//      └───────────── take_home ───────▶
//
// total = free + pending + used + freeing + in_store (unit_loan.h), always. Units that an admitted entry may need are
// reserved: they stay free, but nobody else is promised them.
//
// Clones name the units of their source (share), so a used unit has as many names as there are slots with it. It is
// superseded with the last of them (drop). At an opening the numbers come from StoredIndex.
//
// When a unit may be used again (rule 4 of the design): the entry that superseded it is applied, and a checkpoint whose
// tail lies beyond that entry's batch is durable, so no replay will ever look at it; no read of it is under way; and,
// since its own record lies below the tail, too, no log needs it.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <vector>

#include "engine/geometry.h"
#include "engine/space/unit_allocator.h"
#include "engine/space/unit_counts.h"

namespace cairn::engine {

class Space {
 public:
  Space(uint32_t unit_count, uint32_t reserve_units)
      : allocator_(unit_count), shares_(unit_count), reserve_units_(reserve_units) {}

  uint64_t total() const { return allocator_.total(); }
  uint64_t free() const { return allocator_.free_count() + lent_; }
  uint64_t pending() const { return pending_; }
  uint64_t used() const { return used_; }
  // How often a shared unit has come to have one name again.
  uint64_t came_to_one_name() const { return came_to_one_name_; }
  uint64_t shared() const { return shares_.nonzero(); }  // of the used ones: with several names
  uint64_t freeing() const { return freeing_; }
  uint64_t reserved() const { return reserved_; }
  uint64_t unreserving() const { return unreserving_; }  // part of reserved(): free when the journal's tail has passed
  uint64_t lent() const { return lent_; }
  uint32_t reserve_units() const { return reserve_units_; }
  uint64_t in_store() const { return in_store_; }
  uint64_t memory_bytes() const { return total() / 8 + shares_.memory_bytes(); }
  // What chunks have and can still get.
  uint64_t capacity() const { return total() - in_store_; }
  // Free, beyond the reserve and the promises.
  uint64_t unpromised() const;

  // For the metadata store. At opening, false if the unit is in use or doesn't exist.
  bool claim_for_store(Unit unit);
  void take_for_store(uint32_t count, std::vector<UnitRun>& out);
  void free_from_store(UnitRun run);

  // Promises `count` units when `keep` unpromised ones are left then.
  bool try_reserve(uint64_t count, uint64_t keep);
  // At a replay: what was promised before the crash fits, though entries that were applied then are counted twice now.
  void reserve_again(uint64_t count) { reserved_ += count; }
  void unreserve(uint64_t count);

  const UnitAllocator& allocator() const { return allocator_; }
  // Out of reserved units: the free ones that begin at `at`, or any.
  void take(uint32_t count, std::vector<UnitRun>& out, Unit at = kNoUnit);
  Unit take_home(Unit at = kNoUnit);
  // At opening, for the references that the maps have. False when there is no such unit.
  bool claim_used(Unit unit, uint32_t references = 1);
  // At opening, for the units of an entry. False when the unit is in use already.
  bool claim_pending(Unit unit);
  // Instead, when a clone has it: a checkpoint that was cut off saved the clone, and not the chunk that the entry
  // wrote.
  void claim_again(Unit unit);
  // At opening, after all claims: a unit that a record names and nothing uses any more isn't given to others as long as
  // that record, in the batch at `by`, can be replayed.
  void hold(Unit unit, Lsn by);

  // The entry that wrote the unit is applied: a slot names it.
  void adopt(Unit unit);
  // One more slot names a used unit.
  void share(Unit unit);
  bool in_use(Unit unit) const { return allocator_.in_use(unit); }
  bool is_shared(Unit unit) const { return shares_.get(unit) > 0; }
  // Whether the slot that refers to the unit may write to it in place.
  bool is_exclusive(Unit unit) const { return !is_shared(unit) && !write_protected_.contains(unit); }
  // A slot is about to give up the unit without a journal entry, so a crash can undo that. The unit is not exclusive
  // until the journal's tail has passed `by`.
  void write_protect(Unit unit, Lsn by);
  uint32_t names(Unit unit) const { return shares_.get(unit) + 1; }
  // A slot doesn't name it any more, because of an entry in the batch at `by`. True when it was the last one.
  bool drop(Unit unit, Lsn by);

  // The entry that wrote the unit, in the batch at `by`, will never be applied.
  void abandon(Unit unit, Lsn by);
  // The same for what was promised to the entry: as long as a replay can bring it back, it needs that again.
  void unreserve_behind(uint64_t count, Lsn by);

  // Reads: a unit that was mapped when a read entered isn't freed before the read leaves.
  uint64_t enter_read();
  void leave_read(uint64_t ticket);

  // A checkpoint with this tail is durable: units superseded by batches below it wait for readers only.
  void release_below(Lsn tail);
  bool has_released() const { return !released_.empty(); }
  // The next units that may be used again, at most `limit`; they still count as freeing until free_unit().
  std::vector<Unit> take_released(size_t limit);
  void free_unit(Unit unit);
  // Free units side by side, at most `limit`, the first ones at or behind `from`: nobody gets them until they are given
  // back. Count 0: there are none. Nobody who was promised units misses them.
  UnitRun lend_free(Unit from, uint32_t limit);
  void give_back(UnitRun run);
  // A checkpoint with this tail would release something.
  bool would_release(Lsn tail) const {
    return (!superseded_.empty() && superseded_.begin()->first < tail) ||
           (!promised_until_.empty() && promised_until_.begin()->first < tail);
  }

 private:
  struct Released {
    std::vector<Unit> units;
    uint64_t after;  // reads with tickets up to this may use them
  };

  UnitAllocator allocator_;
  UnitCounts shares_;                  // references beyond the first
  std::multiset<Unit> claimed_again_;  // until their entries are applied
  const uint32_t reserve_units_;
  uint64_t reserved_ = 0;
  uint64_t pending_ = 0;
  uint64_t used_ = 0;
  uint64_t freeing_ = 0;
  uint64_t lent_ = 0;  // free ones
  uint64_t in_store_ = 0;
  uint64_t came_to_one_name_ = 0;
  std::map<Lsn, std::vector<Unit>> superseded_;
  std::map<Unit, Lsn> write_protected_;  // Invariant: all are used
  std::map<Lsn, uint64_t> promised_until_;
  uint64_t unreserving_ = 0;       // the sum of these
  std::deque<Released> released_;  // `after` ascends
  // Reads under way, by the release that came before them. The newest ones, nearly all, are a plain number.
  uint64_t generation_ = 1;
  uint64_t newest_reads_ = 0;
  std::map<uint64_t, uint64_t> reads_;
};

}  // namespace cairn::engine
