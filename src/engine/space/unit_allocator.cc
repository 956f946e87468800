#include "engine/space/unit_allocator.h"

#include <algorithm>
#include <array>
#include <bit>
#include <optional>

#include "base/assert.h"

namespace cairn::engine {
namespace {

// How many runs that are too short are passed by in the hope of one that isn't. Beyond it, splitting a write costs less
// than the search.
constexpr int kRunsToTry = 32;
constexpr std::array<uint32_t, 8> kFreeUnitClasses = {64, 48, 32, 24, 16, 8, 4, 1};
// By the number of a region's free units, the first class that it belongs to.
constexpr auto kFirstClassOf = [] {
  std::array<uint8_t, kRegionUnits + 1> first{};
  for (const uint32_t least : kFreeUnitClasses) {
    for (uint32_t free = 0; free < least; ++free) ++first[free];
  }
  return first;
}();

}  // namespace

UnitAllocator::UnitAllocator(uint32_t unit_count)
    : total_(unit_count),
      free_(unit_count),
      words_((uint64_t{unit_count} + 63) / 64, 0),
      regions_(kFreeUnitClasses.size(), BitTree(static_cast<uint32_t>(words_.size()))) {
  if (unit_count % 64 == 0) return;
  free_ += 64 - unit_count % 64;
  set_word(unit_count / 64, ~uint64_t{0} << (unit_count % 64));
}

void UnitAllocator::set_word(uint32_t region, uint64_t word) {
  const auto before = static_cast<uint32_t>(std::popcount(~words_[region]));
  const auto after = static_cast<uint32_t>(std::popcount(~word));
  words_[region] = word;
  free_ = free_ - before + after;
  const auto [from, to] = std::minmax(kFirstClassOf[before], kFirstClassOf[after]);
  for (size_t i = from; i < to; ++i) regions_[i].set(region, after > before);
}

uint32_t UnitAllocator::emptiest_region(uint32_t from) const {
  ASSERT(free_ > 0);
  const BitTree& regions = *std::ranges::find_if_not(regions_, &BitTree::empty);
  const std::optional<uint32_t> next = regions.next(from);
  return next ? *next : regions.next(0).value_or(0);
}

uint32_t UnitAllocator::next_free(uint32_t from) const {
  if (from >= total_) return total_;
  if (const uint64_t rest = free_mask(from / 64) >> from % 64; rest != 0) {
    return from + static_cast<uint32_t>(std::countr_zero(rest));
  }
  const std::optional<uint32_t> region = regions_.back().next(from / 64 + 1);
  return region ? *region * 64 + static_cast<uint32_t>(std::countr_zero(free_mask(*region))) : total_;
}

uint32_t UnitAllocator::next_to_allocate() const {
  if (cursor_ % 64 != 0 && free_mask(cursor_ / 64) >> cursor_ % 64 != 0) return next_free(cursor_);
  return next_free(emptiest_region(cursor_ / 64 + (cursor_ % 64 != 0 ? 1 : 0)) * 64);
}

uint32_t UnitAllocator::next_used(uint32_t from, uint32_t limit) const {
  uint32_t at = from;
  while (at < limit) {
    const uint64_t used = words_[at / 64] >> (at % 64);
    if (used != 0) return std::min(limit, at + static_cast<unsigned>(std::countr_zero(used)));
    at += 64 - at % 64;
  }
  return limit;
}

void UnitAllocator::set_used(uint32_t first, uint32_t count) {
  for (uint32_t unit = first; unit < first + count; ++unit) mark_used(Unit(unit));
}

void UnitAllocator::allocate(uint32_t count, std::vector<UnitRun>& out) {
  ASSERT(count <= free_);
  for (int tries = 0; count > 0;) {
    const uint32_t first = next_to_allocate();
    const auto limit = static_cast<uint32_t>(std::min<uint64_t>(uint64_t{first} + count, total_));
    const uint32_t end = next_used(first, limit);
    if (end - first < count && tries < kRunsToTry) {
      ++tries;
      cursor_ = end;
      continue;
    }
    set_used(first, end - first);
    out.push_back({Unit(first), end - first});
    count -= end - first;
    cursor_ = end;
  }
}

Unit UnitAllocator::allocate_one() {
  ASSERT(free_ > 0);
  const uint32_t unit = next_to_allocate();
  mark_used(Unit(unit));
  cursor_ = unit + 1;
  return Unit(unit);
}

UnitRun UnitAllocator::allocate_next(Unit from, uint32_t limit) {
  const uint32_t first = next_free(from.value);
  if (first == total_ || limit == 0) return {};
  const uint32_t end = next_used(first, static_cast<uint32_t>(std::min<uint64_t>(uint64_t{first} + limit, total_)));
  set_used(first, end - first);
  return {Unit(first), end - first};
}

void UnitAllocator::mark_used(Unit unit) {
  ASSERT(unit.value < total_);
  const uint64_t word = words_[unit.value / 64];
  const uint64_t bit = uint64_t{1} << (unit.value % 64);
  ASSERT((word & bit) == 0);
  set_word(region_of(unit), word | bit);
}

void UnitAllocator::free(Unit unit) {
  ASSERT(unit.value < total_);
  const uint64_t word = words_[unit.value / 64];
  const uint64_t bit = uint64_t{1} << (unit.value % 64);
  ASSERT((word & bit) != 0);
  set_word(region_of(unit), word & ~bit);
}

}  // namespace cairn::engine
