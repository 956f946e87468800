#include "engine/space/unit_placer.h"

#include <bit>
#include <boost/container/small_vector.hpp>

#include "engine/placement_hash.h"

namespace cairn::engine {
namespace {

constexpr int kRegionsToTry = 16;
// With so many units, a chunk is likely to fill a region.
constexpr uint32_t kManyUnits = kRegionUnits / 4;

struct RegionUse {
  Unit unit;  // one of the chunk's units in the region
  uint32_t count = 0;
};
using RegionUses = boost::container::small_vector<RegionUse, 16>;

void count_region_use(RegionUses& uses, Unit unit) {
  for (RegionUse& use : uses) {
    if (region_of(use.unit) != region_of(unit)) continue;
    ++use.count;
    return;
  }
  uses.push_back({unit, 1});
}

RegionUses regions_of(const Chunk& chunk) {
  RegionUses uses;
  for (const UnitSlot& slot : chunk.slots) {
    if (slot.mapped()) count_region_use(uses, slot.unit);
  }
  return uses;
}

}  // namespace

Unit UnitPlacer::choose(ChunkId id, const Chunk* chunk, uint32_t slot, uint32_t count) {
  // Objects are written once and in order, and so are most small files. They are packed.
  if (!is_versioned(id)) return kNoUnit;
  RegionUses uses = chunk != nullptr ? regions_of(*chunk) : RegionUses();
  if (uses.empty() && slot == 0 && count < kManyUnits) return kNoUnit;
  const uint32_t hash = versionless_hash(id);
  Opened& opened = opened_[hash % opened_.size()];
  if (opened.chunk_hash == hash && opened.unit != kNoUnit) count_region_use(uses, opened.unit);

  const UnitSlot* old = chunk != nullptr ? chunk->find_slot(slot) : nullptr;
  const bool fills_hole = old == nullptr || !old->mapped();
  RegionUse best{kNoUnit, 0};
  for (const RegionUse& use : uses) {
    if (use.count <= best.count) continue;
    // Units in the order of their slots can be read by one request, but a few are better off side by side.
    const bool in_order = fills_hole || use.count >= kManyUnits;
    const Unit run = run_near(in_order ? first_unit_of(region_of(use.unit)) + slot : use.unit, count);
    if (run != kNoUnit) best = {run, use.count};
  }
  if (best.unit != kNoUnit) return best.unit;
  if (chunk != nullptr) fragmented_.on_spreading(id, *chunk);
  opened = {hash, open_region(slot, count)};
  return opened.unit;
}

Unit UnitPlacer::run_near(Unit goal, uint32_t count) const {
  uint64_t starts = allocator_.free_mask(region_of(goal));
  for (uint32_t length = 1; length < count && starts != 0; ++length) starts &= starts >> 1;
  if (starts == 0) return kNoUnit;
  const uint32_t position = goal.value % kRegionUnits;
  const auto ahead = static_cast<uint32_t>(std::countr_zero(starts >> position));
  const auto behind = static_cast<uint32_t>(std::countl_zero(starts << (kRegionUnits - 1 - position)));
  return Unit(ahead <= behind ? goal.value + ahead : goal.value - behind);
}

Unit UnitPlacer::open_region(uint32_t slot, uint32_t count) {
  for (int tries = 0; tries < kRegionsToTry; ++tries) {
    const uint32_t region = allocator_.emptiest_region(next_region_);
    next_region_ = region + 1;
    if (const Unit run = run_near(first_unit_of(region) + slot, count); run != kNoUnit) return run;
  }
  return kNoUnit;
}

}  // namespace cairn::engine
