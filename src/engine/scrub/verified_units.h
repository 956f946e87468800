// VerifiedUnits: the pages of shared units that the current scrub pass has found intact, so that it need not read them
// again for each snapshot. It is not stored. What is written to a unit after its verification waits for the next pass.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/units.h"
#include "engine/geometry.h"
#include "engine/space/unit_counts.h"

namespace cairn::engine {

class VerifiedUnits {
 public:
  explicit VerifiedUnits(uint32_t unit_count) : negated_masks_(unit_count) {}

  // A partly verified unit is ignored once the table takes two bits for each unit of the shard.
  void add(Unit unit, uint16_t pages) {
    const auto all = static_cast<uint16_t>(pages_of(unit) | pages);
    const uint64_t limit_bytes = std::max<uint64_t>(negated_masks_.unit_count() / 4, kMiB);
    if (all == UINT16_MAX || negated_masks_.memory_bytes() < limit_bytes) negated_masks_.set(unit, negate(all));
  }
  bool contains(Unit unit, uint16_t pages) const { return (pages_of(unit) & pages) == pages; }

 private:
  static uint16_t negate(uint32_t mask) { return static_cast<uint16_t>(0x10000U - mask); }
  uint16_t pages_of(Unit unit) const { return negate(negated_masks_.get(unit)); }

  UnitCounts negated_masks_;  // The mask of a whole unit becomes 1, which takes one bit.
};

}  // namespace cairn::engine
