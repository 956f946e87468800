#include "engine/writes/applier.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "engine/space/group_units.h"
#include "mem/copy.h"

namespace cairn::engine {
namespace {

SlotMask slots_changed_by(const Record& record) {
  if (record.kind == EntryKind::chunk_clone || record.length == 0) return kAllSlots;
  const uint32_t last = (record.reach() - 1) / kUnitBytes;
  const uint32_t first = (record.extents.empty() ? record.offset : record.extents.front().offset) / kUnitBytes;
  return (kAllSlots << first) & (kAllSlots >> (kUnitsPerChunk - 1 - last));
}

// The pages of `old` that `crcs` would not tell from those that replace them.
uint16_t pages_with_same_crc(const UnitSlot* old, std::span<const uint32_t> crcs) {
  uint16_t same = 0;
  for (uint32_t page = 0; old != nullptr && page < crcs.size(); ++page) {
    if (old->crc[page] == crcs[page]) same |= 1U << page;
  }
  return same;
}

}  // namespace

void Applier::apply(PendingEntry& entry) {
  if (entry.covered) return;
  const GroupUnits counted(state_, entry.record.group);
  if (is_of_chunk(entry.record.kind)) state_.fragmented.on_apply(entry.record);
  const uint64_t unshared = state_.space.came_to_one_name();
  dispatch(entry);
  if (state_.space.came_to_one_name() != unshared) state_.to_compact.add(entry.record.chunk);
}

void Applier::dispatch(PendingEntry& entry) {
  switch (entry.record.kind) {
    case EntryKind::chunk_write:
    case EntryKind::chunk_scatter:
      return write(entry);
    case EntryKind::chunk_delete:
      return remove(entry);
    case EntryKind::chunk_discard:
      return discard(entry);
    case EntryKind::chunk_zero:
      return zero(entry);
    case EntryKind::chunk_clone:
      return clone(entry);
    case EntryKind::noop:
    case EntryKind::kv_batch:
    case EntryKind::group_state:
      return;
  }
}

void Applier::prefetch_slot(ChunkId chunk, uint32_t offset) const {
  const auto found = state_.chunks.find(chunk);
  if (found == state_.chunks.end()) return;
  found->second.prefetch_slots(SlotMask{1} << offset / kUnitBytes);
  state_.image.prefetch_change(found->second);
}

void Applier::prefetch_dirty(ChunkId chunk, uint32_t offset) const {
  const auto found = state_.chunks.find(chunk);
  if (found == state_.chunks.end()) return;
  state_.image.prefetch_encoding(found->second);
  if (const UnitSlot* slot = found->second.find_slot(offset / kUnitBytes)) state_.dirty.prefetch(slot->unit);
}

// Returns the write's chunk if the write neither takes nor releases a unit.
Chunk* Applier::find_overwritten(const Record& record) const {
  const auto found = state_.chunks.find(record.chunk);
  if (found == state_.chunks.end() || record.plan.unit_count > 0) return nullptr;
  Chunk& chunk = found->second;
  for (uint32_t i = 0; i < record.plan.inline_pages(); ++i) {
    const uint32_t page = record.chunk_page(i);
    const uint32_t slot = page / kPagesPerUnit;
    if (!units_.has_own(chunk, slot) || (chunk.inherited_pages(slot) >> page % kPagesPerUnit & 1) != 0) return nullptr;
  }
  return &chunk;
}

// The chunk of an entry that makes one if there is none.
Chunk& Applier::changed_chunk(const Record& record, Chunk* overwritten) {
  const SlotMask slots = slots_changed_by(record);
  if (overwritten != nullptr) {
    state_.image.before_overwrite(record.chunk, *overwritten, slots);
  } else {
    state_.image.before_change(record.chunk, slots);
  }
  for (SlotWatch* watch : state_.slot_watches) watch->on_change(record.chunk, slots);
  Chunk& chunk = overwritten != nullptr ? *overwritten : state_.chunks[record.chunk];
  chunk.group = record.group;
  chunk.last_change = record.index;
  return chunk;
}

void Applier::write(PendingEntry& entry) {
  Chunk* const overwritten = find_overwritten(entry.record);
  Chunk& chunk = changed_chunk(entry.record, overwritten);
  chunk.size = std::max(chunk.size, entry.record.reach());
  write_inline(entry, chunk);
  write_units(entry, chunk);
  state_.slots.count(chunk);
  if (overwritten == nullptr && !chunk.slots.inherited().empty()) state_.chunks.note_scattered(entry.record.chunk);
  state_.space.unreserve(std::exchange(entry.reserved_units, 0));
}

// The middle of the write: whole units, already in place.
void Applier::write_units(PendingEntry& entry, Chunk& chunk) {
  const Record& record = entry.record;
  const WritePlan& plan = record.plan;
  const uint32_t first_unit = (record.offset / kPageBytes + plan.head_pages) / kPagesPerUnit;
  uint32_t page = plan.head_pages;  // of the write
  const uint32_t end = static_cast<uint32_t>(record.page_crcs.size()) - plan.tail_pages;
  for (uint32_t i = 0; i < plan.unit_count; ++i) {
    const uint32_t pages = std::min(kPagesPerUnit, end - page);
    const UnitSlot* old = chunk.find_slot(first_unit + i);
    if (old != nullptr && old->mapped() && state_.space.is_shared(old->unit)) state_.fragmented.on_redirect();
    // The new unit may be the one that an earlier version was in.
    const uint16_t same =
        record.fingerprints.empty() ? 0 : pages_with_same_crc(old, {record.page_crcs.data() + page, pages});
    units_.clear(chunk, first_unit + i, entry.batch);
    UnitSlot& slot = chunk.slot(first_unit + i);
    slot.unit = record.units[i];
    state_.space.adopt(slot.unit);
    state_.repaired.note_reuse(slot.unit);
    state_.cache.erase_unit(slot.unit);  // what a checkpoint kept of its former contents
    slot.present = static_cast<uint16_t>((1u << pages) - 1);
    std::copy_n(record.page_crcs.begin() + page, pages, slot.crc.begin());  // cairn-allow(memcpy): checksums
    for (uint32_t left = same; left != 0; left &= left - 1) {
      const uint32_t of_unit = std::countr_zero(left);
      slot.fingerprints.set(of_unit, record.fingerprints[page + of_unit]);
      chunk.slots.change().has_fingerprints = true;
    }
    page += pages;

    // Written data is in memory anyway; a unit that lies in two blocks would cost two entries, and memory of another
    // reactor isn't ours to keep.
    if (entry.direct_payload.empty() || state_.context.pool.has_waiters()) continue;
    const mem::BufChain unit = entry.direct_payload.slice(size_t{i} * kUnitBytes, size_t{pages} * kPageBytes);
    if (unit.slices().size() != 1 || !state_.context.pool.owns(unit.slices().front())) continue;
    if (!state_.cache.takes_written(state_.context.loop.now())) continue;
    state_.cache.insert_unit(slot.unit, unit.slices().front());
  }
}

// A place for a slot's first inline page; later ones find it there.
bool Applier::make_home(PendingEntry& entry, Chunk& chunk, uint32_t slot) {
  if (units_.has_own(chunk, slot)) return true;
  if (entry.reserved_units == 0 || state_.space.free() == 0) {
    // Only a replay of a journal that doesn't belong to this map gets here.
    state_.set_damage(Error(Errc::corrupt, fmt::format("no free unit is left for the accepted entry {} of group {}: "
                                                       "the metadata store does not belong to this device",
                                                       entry.record.index.value, entry.record.group.value)));
    return false;
  }
  --entry.reserved_units;
  const Unit fresh = state_.space.take_home(state_.placer.choose(entry.record.chunk, &chunk, slot, 1));
  units_.give_own(chunk, slot, fresh, entry.batch);
  return true;
}

// The page in memory that may be kept until a checkpoint has written it home: what another reactor has lent is copied.
// Empty when there is none; then it is read back from the journal.
mem::Buf Applier::own_page(mem::Buf page) {
  mem::Pool& pool = state_.context.pool;
  if (pool.owns(page)) return page;
  auto copy = pool.try_alloc(kPageBytes, mem::Purpose::request);
  if (!copy) return {};
  mem::copy_payload(pool.copied(), copy->writable_bytes(), page.bytes());
  return *std::move(copy);
}

void Applier::write_inline(PendingEntry& entry, Chunk& chunk) {
  const Record& record = entry.record;
  const WritePlan& plan = record.plan;
  // Out of the entry: own_page() may need memory, and payload that waits to be applied is given up for that.
  const mem::BufChain payload = std::exchange(entry.inline_payload, {});
  const bool keep = !payload.empty() && !state_.context.pool.has_waiters();
  for (uint32_t i = 0; i < plan.inline_pages(); ++i) {
    const uint32_t of_write = record.inline_page(i);
    const uint32_t of_chunk = record.chunk_page(of_write);
    const uint32_t of_unit = of_chunk % kPagesPerUnit;
    const auto bit = static_cast<uint16_t>(1u << of_unit);
    if (!make_home(entry, chunk, of_chunk / kPagesPerUnit)) return;
    const HomePage home = units_.place(chunk, of_chunk, entry.batch);
    UnitSlot& slot = chunk.slot(of_chunk / kPagesPerUnit);
    slot.present |= bit;
    slot.lost = static_cast<uint16_t>(slot.lost & ~bit);
    // A corrupt page of the journal may be an older one with the same CRC.
    const bool is_corrupt = entry.corrupt_pages != 0 && (entry.corrupt_pages >> i & 1) != 0;
    const bool is_ambiguous = is_corrupt || slot.crc[of_unit] == record.page_crcs[of_write];
    const uint32_t fingerprint = is_ambiguous ? record.fingerprint(of_write) : 0;
    if (fingerprint != 0) chunk.slots.change().has_fingerprints = true;
    slot.fingerprints.set(of_unit, fingerprint);
    slot.crc[of_unit] = record.page_crcs[of_write];
    DirtyPage page{.lsn = entry.inline_lsn + uint64_t{i} * kPageBytes, .crc = record.page_crcs[of_write], .buf = {}};
    // A rotten one keeps its checksum, which no bytes on the device match now: so it is found, and can be repaired.
    if (keep) page.buf = own_page(payload.slice(size_t{i} * kPageBytes, kPageBytes).slices().front());
    state_.dirty.put(home, std::move(page));
    if (is_corrupt) {
      (void)state_.damaged.add(record.chunk, of_chunk, home, record.page_crcs[of_write]);
      state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
    }
  }
}

void Applier::remove(const PendingEntry& entry) {
  const auto found = state_.chunks.find(entry.record.chunk);
  if (found == state_.chunks.end()) return;
  state_.image.before_change(entry.record.chunk);
  Chunk& chunk = found->second;
  for (uint32_t slot = 0; slot < chunk.slots.size(); ++slot) units_.clear(chunk, slot, entry.batch);
  state_.slots.forget(chunk);
  state_.chunks.erase(found);
}

// Pages [from, to) are holes.
void Applier::clear_range(const PendingEntry& entry, Chunk& chunk, uint32_t from, uint32_t to) {
  to = std::min(to, static_cast<uint32_t>(chunk.slots.size()) * kPagesPerUnit);
  while (from < to) {
    const uint32_t slot = from / kPagesPerUnit;
    const uint32_t end = std::min(to, (slot + 1) * kPagesPerUnit);
    const uint32_t pages = ((1u << (end - from)) - 1) << from % kPagesPerUnit;
    units_.clear_pages(chunk, slot, static_cast<uint16_t>(pages), entry.batch);
    from = end;
  }
}

void Applier::discard(const PendingEntry& entry) {
  const Record& record = entry.record;
  const auto found = state_.chunks.find(record.chunk);
  if (found == state_.chunks.end()) return;
  state_.image.before_change(record.chunk, slots_changed_by(record));
  found->second.last_change = record.index;
  clear_range(entry, found->second, record.offset / kPageBytes, record.reach() / kPageBytes);
}

void Applier::zero(const PendingEntry& entry) {
  const Record& record = entry.record;
  Chunk& chunk = changed_chunk(record);
  chunk.size = std::max(chunk.size, record.reach());
  clear_range(entry, chunk, record.offset / kPageBytes, pages_of(record.reach()));
}

void Applier::clone(const PendingEntry& entry) {
  const Record& record = entry.record;
  const auto found = state_.chunks.find(record.source);
  // Of another group a chunk can be only by its owner's mistake; then it isn't there for this one.
  const bool exists = found != state_.chunks.end() && found->second.group == record.group;
  const Chunk* source = exists ? &found->second : nullptr;
  state_.image.before_clone(record.source, record.chunk);
  if (record.length > 0) return clone_range(entry, source);
  remove(entry);
  // Also when there is nothing to clone: a chunk that isn't there couldn't tell a replay that it has this entry, and
  // would become a clone of whatever the source is by then.
  Chunk& chunk = changed_chunk(record);
  if (source == nullptr) return;
  chunk.size = source->size;
  units_.share_all(chunk, *source);
  state_.slots.count(chunk);
  if (!chunk.slots.inherited().empty()) state_.chunks.note_scattered(record.chunk);
}

void Applier::clone_range(const PendingEntry& entry, const Chunk* source) {
  const Record& record = entry.record;
  Chunk& chunk = changed_chunk(record);
  const uint32_t source_size = source == nullptr ? 0 : source->size;
  const uint32_t there = source_size - std::min(source_size, record.source_offset);
  chunk.size = std::max(chunk.size, there == 0 ? 0 : record.offset + std::min(record.length, there));
  for (uint32_t at = 0; at < record.length; at += kUnitBytes) {
    const uint32_t slot = (record.offset + at) / kUnitBytes;
    units_.clear(chunk, slot, entry.batch);
    if (source != nullptr) units_.share(chunk, slot, *source, (record.source_offset + at) / kUnitBytes);
  }
  state_.slots.count(chunk);
  if (!chunk.slots.inherited().empty()) state_.chunks.note_scattered(record.chunk);
}

}  // namespace cairn::engine
