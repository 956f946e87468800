// The bitmap of a shard's allocation units, in regions of a chunk's size. Allocation goes on where it left off, so that
// what is written together lies together, and then in the next of the emptiest regions. An index of the regions by
// their free units keeps each search short on a shard of any size.
#pragma once

#include <cstdint>
#include <vector>

#include "engine/geometry.h"
#include "engine/space/bit_tree.h"

namespace cairn::engine {

inline constexpr uint32_t kRegionUnits = 64;  // one word of the bitmap
constexpr uint32_t region_of(Unit unit) { return unit.value / kRegionUnits; }
constexpr Unit first_unit_of(uint32_t region) { return Unit(region * kRegionUnits); }

// Adjacent units.
struct UnitRun {
  Unit first{};
  uint32_t count = 0;
  bool operator==(const UnitRun&) const = default;
};

class UnitAllocator {
 public:
  explicit UnitAllocator(uint32_t unit_count);

  uint32_t free_count() const { return free_; }
  uint32_t total() const { return total_; }
  bool in_use(Unit unit) const { return (words_[unit.value / 64] >> (unit.value % 64) & 1) != 0; }
  // A bit for each free unit of the region.
  uint64_t free_mask(uint32_t region) const { return ~words_[region]; }
  // The next region from `from` on, wrapping around, that has about as many free units as any. One must be free.
  uint32_t emptiest_region(uint32_t from) const;

  // `count` <= free_count(). In one run when one is found nearby, else in as few as it takes on the way.
  void allocate(uint32_t count, std::vector<UnitRun>& out);
  Unit allocate_one();
  // The first free ones at or behind `from` that lie side by side, at most `limit`; perhaps none.
  UnitRun allocate_next(Unit from, uint32_t limit);
  // The unit is free.
  void mark_used(Unit unit);
  void free(Unit unit);

 private:
  // The first free unit at or after `from`, or total_.
  uint32_t next_free(uint32_t from) const;
  // The free unit at which allocation goes on.
  uint32_t next_to_allocate() const;
  // The first unit in use at or after `from`, at most `limit`.
  uint32_t next_used(uint32_t from, uint32_t limit) const;
  void set_used(uint32_t first, uint32_t count);
  // Every change of the bitmap goes through this, which keeps the index and the count in step.
  void set_word(uint32_t region, uint64_t word);

  uint32_t total_;
  uint32_t free_;
  uint32_t cursor_ = 0;
  std::vector<uint64_t> words_;   // a set bit: in use; bits beyond total_ are set
  std::vector<BitTree> regions_;  // for each of kFreeUnitClasses, those with at least so many free units
};

}  // namespace cairn::engine
