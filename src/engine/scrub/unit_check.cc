#include "engine/scrub/unit_check.h"

#include <algorithm>

#include "base/crc32c.h"
#include "base/log.h"

namespace cairn::engine {

std::vector<UnitSlot> places_of(const ShardState& state, ChunkId chunk, uint32_t index) {
  const auto found = state.chunks.find(chunk);
  if (found == state.chunks.end()) return {};
  const UnitSlot* slot = found->second.find_slot(index);
  if (slot == nullptr || !slot->mapped()) return {};
  std::vector<UnitSlot> places{*slot};
  for (const Inherited& one : found->second.slots.inherited()) {
    if (one.slot != index) continue;
    UnitSlot& place = places.emplace_back(*slot);
    place.unit = one.unit;
    place.present = one.pages;
    place.lost = 0;
    places.front().present = static_cast<uint16_t>(places.front().present & ~one.pages);
  }
  return places;
}

uint16_t pages_at_home(const ShardState& state, const UnitSlot& slot) {
  if (state.dirty.none_of(slot.unit)) return slot.present;
  uint16_t pages = 0;
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if (slot.is_present(page) && state.dirty.find(home_page(slot.unit, page)) == nullptr) pages |= 1u << page;
  }
  return pages;
}

uint16_t mismatches(const UnitSlot& slot, uint16_t pages, std::span<const std::byte> memory) {
  uint16_t bad = 0;
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if ((pages >> page & 1) == 0) continue;
    const auto bytes = memory.subspan(size_t{page} * kPageBytes, kPageBytes);
    if (crc32c(bytes) != slot.crc[page] || !matches_fingerprint(bytes, slot.fingerprints[page])) bad |= 1u << page;
  }
  return bad;
}

uint16_t still_spoiled(const ShardState& state, ChunkId chunk, uint32_t index, const UnitSlot& before,
                       uint16_t spoiled) {
  const auto places = places_of(state, chunk, index);
  const auto now = std::ranges::find(places, before.unit, &UnitSlot::unit);
  if (now == places.end()) return 0;
  uint16_t still = spoiled & pages_at_home(state, *now);
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if (now->crc[page] != before.crc[page] || now->fingerprints[page] != before.fingerprints[page])
      still = static_cast<uint16_t>(still & ~(1u << page));
  }
  return still;
}

Task<uint16_t> read_and_check(ShardState& state, UnitSlot slot, uint16_t pages, mem::Buf memory) {
  ASSERT(memory.size() == kUnitBytes);
  const uint64_t offset = state.layout.unit_offset(slot.unit);
  state.metrics.read_bytes.add(kUnitBytes);
  if (co_await read(state.context.device, offset, memory)) co_return mismatches(slot, pages, memory.bytes());
  uint16_t readable = 0;
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if ((pages >> page & 1) == 0) continue;
    const uint64_t at = uint64_t{page} * kPageBytes;
    const auto done = co_await read_patiently(state.context.device, offset + at, memory.slice(at, kPageBytes));
    if (done) readable |= 1u << page;
  }
  co_return (pages & ~readable) | mismatches(slot, readable, memory.bytes());
}

void note_damage(ShardState& state, ChunkId chunk, uint32_t page, uint64_t offset) {
  state.metrics.corrupt_pages.add();
  const auto found = state.chunks.find(chunk);
  const UnitSlot* slot = found == state.chunks.end() ? nullptr : found->second.find_slot(page / kPagesPerUnit);
  if (slot == nullptr || !slot->mapped()) return;
  if (!state.damaged.add(chunk, page, found->second.home(page), slot->crc[page % kPagesPerUnit])) return;
  state.scrub_moved = true;  // so that an idle shard saves it, too
  state.has_new_damage = true;
  if (const Unit unit = unit_of(found->second.home(page)); state.space.is_shared(unit))
    state.suspects.add({.chunk = chunk, .slot = page / kPagesPerUnit, .unit = unit});
  state.metrics.damaged_pages.set(static_cast<int64_t>(state.damaged.pages()));
  LOG(error, "shard {}: chunk {}, page {}: the bytes at offset {} of the device do not match their checksum",
      state.extent.shard, chunk.to_string(), page, offset);
}

}  // namespace cairn::engine
