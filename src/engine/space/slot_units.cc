#include "engine/space/slot_units.h"

#include <algorithm>
#include <vector>

#include "base/assert.h"
#include "engine/space/unit_table.h"

namespace cairn::engine {

void SlotUnits::drop(Unit unit, Lsn by) {
  if (!state_.space.drop(unit, by)) return;
  state_.dirty.drop_unit(unit);
  state_.cache.erase_unit(unit);
}

// The page's bytes count for nobody any more, unless others have the unit.
void SlotUnits::forget(HomePage home) {
  if (state_.space.is_shared(unit_of(home))) return;
  state_.dirty.drop(home);
  state_.cache.erase_page(home);
}

// These pages don't lie in inherited units any more.
void SlotUnits::take_out(Slots::Body& body, uint32_t slot, uint16_t pages, Lsn by) {
  for (Inherited& one : body.inherited) {
    if (one.slot != slot || (one.pages & pages) == 0) continue;
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      if ((one.pages & pages & 1u << page) != 0) forget(home_page(one.unit, page));
    }
    one.pages = static_cast<uint16_t>(one.pages & ~pages);
    if (one.pages == 0) drop(one.unit, by);
  }
  std::erase_if(body.inherited, [](const Inherited& one) { return one.pages == 0; });
}

void SlotUnits::clear(Chunk& chunk, uint32_t slot, Lsn by) {
  const UnitSlot* found = chunk.find_slot(slot);
  if (found == nullptr || !found->mapped()) return;
  Slots::Body& body = chunk.slots.change();
  take_out(body, slot, UINT16_MAX, by);
  drop(body.units[slot].unit, by);
  body.units[slot] = UnitSlot{};
}

void SlotUnits::clear_pages(Chunk& chunk, uint32_t index, uint16_t pages, Lsn by) {
  const UnitSlot* found = chunk.find_slot(index);
  if (found == nullptr || ((found->present | found->lost) & pages) == 0) return;
  if (((found->present | found->lost) & ~pages) == 0) return clear(chunk, index, by);
  Slots::Body& body = chunk.slots.change();
  UnitSlot& slot = body.units[index];
  const uint32_t own = pages & ~chunk.inherited_pages(index);
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if ((own >> page & 1) != 0) forget(home_page(slot.unit, page));
  }
  take_out(body, index, pages, by);
  slot.present = static_cast<uint16_t>(slot.present & ~pages);
  slot.lost = static_cast<uint16_t>(slot.lost & ~pages);
  // A unit of which nothing is left is given up, also when it is the slot's own.
  const auto heir = std::ranges::find(body.inherited, index, &Inherited::slot);
  if (heir == body.inherited.end() || (slot.present & ~chunk.inherited_pages(index)) != 0) return;
  drop(slot.unit, by);
  slot.unit = heir->unit;
  body.inherited.erase(heir);
}

bool SlotUnits::has_own(const Chunk& chunk, uint32_t slot) const {
  const UnitSlot* found = chunk.find_slot(slot);
  return found != nullptr && found->mapped() && state_.space.is_exclusive(found->unit);
}

void SlotUnits::give_own(Chunk& chunk, uint32_t index, Unit fresh, Lsn by) {
  UnitSlot& slot = chunk.slot(index);
  if (slot.mapped()) {
    state_.fragmented.on_redirect();
    const auto own = static_cast<uint16_t>(slot.present & ~chunk.inherited_pages(index));
    if (own == 0) {
      drop(slot.unit, by);
    } else {
      chunk.slots.change().inherited.push_back({slot.unit, own, static_cast<uint8_t>(index)});
    }
  }
  slot.unit = fresh;
  state_.cache.erase_unit(fresh);  // what a checkpoint kept of its former contents
}

void SlotUnits::protect_inherited(const Chunk& chunk, uint32_t slot, Lsn by) {
  for (const Inherited& one : chunk.slots.inherited()) {
    if (one.slot == slot) state_.space.write_protect(one.unit, by);
  }
}

void SlotUnits::relocate(Chunk& chunk, uint32_t slot, const UnitSlot& copy, Lsn by) {
  const uint16_t present = chunk.slots[slot].present;
  ASSERT((copy.present & ~present) == 0);
  // The pages that the copy lacks stay where they are, as inherited ones. Their units get that reference first, so that
  // they are write-protected while the stored map has the moved pages in them.
  std::vector<Inherited> kept;
  const auto keep = [&](Unit unit, uint32_t pages) {
    const auto staying = static_cast<uint16_t>(pages & ~copy.present);
    if (staying == 0) return;
    kept.push_back({unit, staying, static_cast<uint8_t>(slot)});
    state_.space.share(unit);
  };
  keep(chunk.slots[slot].unit, present & ~chunk.inherited_pages(slot));
  for (const Inherited& one : chunk.slots.inherited()) {
    if (one.slot == slot) keep(one.unit, one.pages);
  }
  state_.space.write_protect(chunk.slots[slot].unit, by);
  protect_inherited(chunk, slot, by);
  clear(chunk, slot, by);
  chunk.slot(slot) = copy;
  chunk.slot(slot).present = present;
  for (const Inherited& one : kept) chunk.slots.change().inherited.push_back(one);
}

void SlotUnits::relocate_inherited(Chunk& chunk, Inherited copy, Lsn by) {
  ASSERT(copy.pages != 0 && (copy.pages & ~chunk.inherited_pages(copy.slot)) == 0);
  protect_inherited(chunk, copy.slot, by);
  Slots::Body& body = chunk.slots.change();
  take_out(body, copy.slot, copy.pages, by);
  body.inherited.push_back(copy);
}

HomePage SlotUnits::place(Chunk& chunk, uint32_t page, Lsn by) {
  const uint32_t index = page / kPagesPerUnit;
  const uint32_t of_unit = page % kPagesPerUnit;
  Slots::Body& body = chunk.slots.change();
  if (!body.inherited.empty()) take_out(body, index, static_cast<uint16_t>(1u << of_unit), by);
  return home_page(body.units[index].unit, of_unit);
}

void SlotUnits::share(Chunk& chunk, uint32_t slot, const Chunk& source, uint32_t source_slot) {
  const UnitSlot* from = source.find_slot(source_slot);
  if (from == nullptr || !from->mapped()) return;
  chunk.slot(slot) = *from;
  chunk.slots.change().has_fingerprints |= !chunk.slots[slot].fingerprints.empty();
  state_.space.share(from->unit);
  for (const Inherited& one : source.slots.inherited()) {
    if (one.slot != source_slot) continue;
    chunk.slots.change().inherited.push_back({one.unit, one.pages, static_cast<uint8_t>(slot)});
    state_.space.share(one.unit);
  }
}

void SlotUnits::share_all(Chunk& chunk, const Chunk& source) {
  chunk.slots = source.slots;
  for (const UnitSlot& slot : chunk.slots) {
    if (slot.mapped()) state_.space.share(slot.unit);
  }
  for (const Inherited& one : chunk.slots.inherited()) state_.space.share(one.unit);
}

}  // namespace cairn::engine
