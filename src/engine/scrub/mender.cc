#include "engine/scrub/mender.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/crc32c.h"
#include "base/log.h"
#include "engine/placement_hash.h"
#include "engine/scrub/refetch.h"
#include "engine/scrub/slot_watch.h"
#include "engine/scrub/unit_check.h"
#include "engine/space/group_units.h"
#include "engine/space/slot_units.h"
#include "mem/copy.h"

namespace cairn::engine {
namespace {

// Small writes to a unit that is being mended make it wait for a checkpoint. One that is written all the time is left
// alone: its pages get new places that way.
constexpr int kCheckpointsToWait = 2;
constexpr uint16_t kUnitNotRepaired = UINT16_MAX;

// Whether a checkpoint would give up a small write of the unit that no replica can replace. Until one does, the journal
// may yet read right.
Task<bool> has_irreplaceable_page(ShardState* state, ChunkId chunk, uint32_t index, CancelToken token) {
  const auto places = places_of(*state, chunk, index);
  if (places.empty() || state->dirty.none_of(places.front().unit)) co_return false;
  const UnitSlot& slot = places.front();
  auto memory = co_await state->context.pool.alloc(kPageBytes, mem::Purpose::internal, token);
  for (uint32_t page = 0; page < kPagesPerUnit && memory; ++page) {
    const DirtyPage* dirty = state->dirty.find(home_page(slot.unit, page));
    if (!slot.is_present(page) || dirty == nullptr || dirty->settled || !dirty->buf.empty()) continue;
    const uint64_t offset = Journal::device_offset(state->layout, dirty->lsn);
    if (co_await read(state->context.device, offset, *memory) && crc32c(memory->bytes()) == slot.crc[page]) continue;
    std::vector<SpoiledPage> wanted{{.page = index * kPagesPerUnit + page,
                                     .crc = slot.crc[page],
                                     .bytes = memory->writable(),
                                     .fingerprint = slot.fingerprints[page]}};
    if (!co_await refetch(*state, chunk, std::move(wanted), token)) co_return true;
  }
  co_return false;
}

// The fault that made a checkpoint give up a page may have ended since.
Task<bool> read_journal_copy(ShardState* state, const Journal* journal, HomePage home, uint32_t crc, mem::Buf page) {
  const std::optional<Lsn> lsn = state->damaged.journal_copy(home, crc);
  if (!lsn || !co_await read(state->context.device, Journal::device_offset(state->layout, *lsn), page)) co_return false;
  const bool is_overwritten = journal->next() > *lsn + journal->capacity();
  co_return !is_overwritten && crc32c(page.bytes()) == crc;
}

// The repaired pages may be the only ones of the unit that were listed.
void list_remaining_pages(ShardState& state, ChunkId chunk, uint32_t index, uint16_t corrupt) {
  state.damaged.forget_unit(chunk, index, corrupt);
  const Chunk& found = state.chunks.find(chunk)->second;
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    const uint32_t number = index * kPagesPerUnit + page;
    if ((corrupt >> page & 1) != 0) note_damage(state, chunk, number, state.layout.page_offset(found.home(number)));
  }
}

// The pages of the replacement that `chunk` may share. Chunks that share a unit must stay in one group after any split.
uint16_t sharable_pages(const ShardState& state, const RepairedUnits::Replacement& replacement, ChunkId chunk) {
  const auto ours = state.chunks.stat(chunk);
  const auto theirs = state.chunks.stat(replacement.chunk);
  if (!ours || !theirs || ours->group != theirs->group || chunk_hash(chunk) != chunk_hash(replacement.chunk)) return 0;
  const auto places = places_of(state, replacement.chunk, replacement.slot);
  if (places.empty() || places.front().unit != replacement.unit || !state.dirty.none_of(replacement.unit)) return 0;
  return places.front().present;
}

bool have_equal_pages(const UnitSlot& slot, const mem::Buf& first, const mem::Buf& second) {
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    const size_t at = size_t{page} * kPageBytes;
    if (slot.is_present(page) && std::memcmp(&first.bytes()[at], &second.bytes()[at], kPageBytes) != 0) return false;
  }
  return true;
}

}  // namespace

// Pages that are on their way home know only their unit: it can't be replaced under them.
Task<bool> Mender::settle(ChunkId chunk, uint32_t index) {
  for (int waited = 0;; ++waited) {
    const auto places = places_of(state_, chunk, index);
    if (places.empty()) co_return false;
    if (all_at_home(places)) co_return true;
    if (waited == kCheckpointsToWait || !co_await listener_.checkpoint()) co_return false;
  }
}

bool Mender::all_at_home(const std::vector<UnitSlot>& places) const {
  return std::ranges::all_of(places, [this](const UnitSlot& place) { return state_.dirty.none_of(place.unit); });
}

// All pages of the slot, each from where it lies, to their places in `memory`; returns those that are spoiled.
Task<uint16_t> Mender::gather(std::vector<UnitSlot> places, mem::Buf memory) {
  uint16_t spoiled = 0;
  for (const UnitSlot& place : places) {
    uint16_t readable = 0;
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      if (!place.is_present(page)) continue;
      const uint64_t offset = state_.layout.page_offset(home_page(place.unit, page));
      const auto done =
          co_await read_patiently(state_.context.device, offset, memory.slice(size_t{page} * kPageBytes, kPageBytes));
      if (done) readable |= 1u << page;
    }
    spoiled |= (place.present & ~readable) | mismatches(place, readable, memory.bytes());
  }
  co_return spoiled;
}

Task<uint16_t> Mender::mend(ChunkId chunk, uint32_t index, CancelToken token, const OfferedPages* offered) {
  const ChunkPin pin = state_.slots.pin(chunk);
  if (journal_.fenced() || !co_await state_.slots.load(chunk)) co_return kUnitNotRepaired;
  if (co_await has_irreplaceable_page(&state_, chunk, index, token) || !co_await settle(chunk, index))
    co_return kUnitNotRepaired;
  SlotWatch watch(state_.slot_watches, chunk, index);
  // One allocation has both buffers, because waiting for memory while holding some can deadlock.
  auto memory = co_await state_.context.pool.alloc(size_t{2} * kUnitBytes, mem::Purpose::internal, token);
  const auto places = places_of(state_, chunk, index);
  if (places.empty() || !memory) co_return kUnitNotRepaired;
  UnitSlot whole = places.front();
  for (const UnitSlot& place : places) whole.present |= place.present;
  // Pages that the unit doesn't have are written, too, and must not tell what the memory held before.
  std::memset(memory->writable(), 0, kUnitBytes);
  const mem::Buf content = memory->slice(0, kUnitBytes);
  const uint16_t spoiled = co_await gather(places, content);
  if (spoiled == 0) co_return spoiled;
  const uint16_t corrupt = co_await fill_in(chunk, index, places, spoiled, content, offered, token);
  if (corrupt == spoiled) co_return corrupt;
  whole.present = static_cast<uint16_t>(whole.present & ~corrupt);

  // The reserve is there for this, too, but not for a partial repair, which keeps the old unit.
  const uint64_t keep_free = corrupt == 0 ? 0 : state_.space.reserve_units();
  const Repair repair{
      .chunk = chunk, .index = index, .places = places, .whole = whole, .content = content, .watch = watch};
  bool moved = co_await share_replacement(&repair, memory->slice(kUnitBytes, kUnitBytes));
  if (!moved) moved = co_await write_replacement(&repair, keep_free);
  if (!moved) co_return kUnitNotRepaired;
  if (corrupt != 0) list_remaining_pages(state_, chunk, index, corrupt);
  const int repaired = std::popcount(spoiled) - std::popcount(corrupt);
  state_.metrics.repaired_pages.add(static_cast<uint64_t>(repaired));
  LOG(info, "shard {}: chunk {}: repaired {} corrupt pages and relocated their 64 KiB unit", state_.extent.shard,
      chunk.to_string(), repaired);
  co_return corrupt;
}

// Returns the pages that have no source.
Task<uint16_t> Mender::fill_in(ChunkId chunk, uint32_t index, std::vector<UnitSlot> places, uint16_t spoiled,
                               mem::Buf memory, const OfferedPages* offered, CancelToken token) {
  std::vector<SpoiledPage> missing;
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if ((spoiled >> page & 1) == 0) continue;
    const auto bytes = memory.writable_bytes().subspan(size_t{page} * kPageBytes, kPageBytes);
    const auto place = std::ranges::find_if(places, [&](const UnitSlot& one) { return one.is_present(page); });
    const uint32_t crc = place->crc[page];
    const uint32_t number = index * kPagesPerUnit + page;
    const mem::Buf cached = offered != nullptr && offered->contains(number)
                                ? offered->at(number)
                                : state_.cache.find_page(home_page(place->unit, page));
    const SpoiledPage wanted{
        .page = number, .crc = crc, .bytes = bytes.data(), .fingerprint = place->fingerprints[page]};
    if (cached && wanted.is_matched_by(cached.bytes())) {
      mem::copy_payload(state_.context.pool.copied(), bytes, cached.bytes());
    } else if (!co_await read_journal_copy(&state_, &journal_, home_page(place->unit, page), crc,
                                           memory.slice(size_t{page} * kPageBytes, kPageBytes)) ||
               !wanted.is_matched_by(bytes)) {
      // What a failed read has left here must not pass for the page.
      std::ranges::fill(bytes, std::byte{0});
      if (crc32c(bytes.data(), bytes.size()) == crc) bytes.front() = std::byte{1};
      missing.push_back(wanted);
    }
  }
  if (!missing.empty()) (void)co_await refetch(state_, chunk, std::move(missing), token);
  co_return mismatches(places.front(), spoiled, memory.bytes());
}

// Read back, because a device that has spoiled one write may do the same to this one.
Task<bool> Mender::write_and_check(UnitSlot slot, mem::Buf memory) {
  state_.metrics.home_bytes.add(memory.size());
  state_.metrics.flushes.add();
  auto written = co_await write(state_.context.device, state_.layout.unit_offset(slot.unit), memory);
  if (written) written = co_await flush(state_.context.device);
  if (!written) {
    journal_.fence(Error(written.error().code(),
                         fmt::format("writing a repaired unit failed ({})", errc_name(written.error().code()))));
    co_return false;
  }
  co_return co_await read_and_check(state_, slot, slot.present, std::move(memory)) == 0;
}

// Bytes are compared, because different pages can have one checksum. That also verifies the replacement.
Task<bool> Mender::share_replacement(const Repair* repair, mem::Buf scratch) {
  const Unit replaced = repair->places.front().unit;
  const auto earlier = state_.repaired.find(replaced);
  if (!earlier) co_return false;
  const ChunkPin pin = state_.slots.pin(earlier->chunk);
  if (!co_await state_.slots.load(earlier->chunk)) co_return false;
  const uint16_t pages = sharable_pages(state_, *earlier, repair->chunk);
  if ((repair->whole.present & ~pages) != 0) co_return false;
  SlotWatch watch(state_.slot_watches, earlier->chunk, earlier->slot);
  state_.metrics.read_bytes.add(kUnitBytes);
  if (!co_await read(state_.context.device, state_.layout.unit_offset(earlier->unit), scratch)) co_return false;
  if (watch.has_changed() || sharable_pages(state_, *earlier, repair->chunk) != pages) co_return false;
  if (journal_.fenced() || !is_current(*repair) || !have_equal_pages(repair->whole, repair->content, scratch))
    co_return false;
  const GroupUnits counted(state_, state_.chunks.find(repair->chunk)->second.group);
  state_.space.share(earlier->unit);
  // The first chunk to be repaired is often the one that clients write to.
  if (repair->whole.present == pages) state_.repaired.add(replaced, {repair->chunk, repair->index, earlier->unit});
  take_over(*repair, earlier->unit);
  co_return true;
}

Task<bool> Mender::write_replacement(const Repair* repair, uint64_t keep_free) {
  if (journal_.fenced() || !state_.space.try_reserve(1, keep_free)) co_return false;
  UnitSlot fresh = repair->whole;
  fresh.unit = state_.space.take_home();
  state_.cache.erase_unit(fresh.unit);  // what a checkpoint kept of its former contents
  ++state_.units_in_hand;
  const bool written = co_await write_and_check(fresh, repair->content);
  const auto owner = state_.chunks.find(repair->chunk);
  const GroupUnits counted(state_, owner == state_.chunks.end() ? GroupId() : owner->second.group);
  --state_.units_in_hand;
  if (!written || !is_current(*repair)) {
    (void)state_.space.drop(fresh.unit, journal_.next());
    co_return false;
  }
  if (const Unit replaced = repair->places.front().unit; state_.space.is_shared(replaced))
    state_.repaired.add(replaced, {repair->chunk, repair->index, fresh.unit});
  take_over(*repair, fresh.unit);
  co_return true;
}

bool Mender::is_current(const Repair& repair) const {
  const auto same = [](const UnitSlot& a, const UnitSlot& b) {
    return a.unit == b.unit && a.present == b.present && a.crc == b.crc;
  };
  return !repair.watch.has_changed() && all_at_home(repair.places) &&
         std::ranges::equal(places_of(state_, repair.chunk, repair.index), repair.places, same);
}

void Mender::take_over(const Repair& repair, Unit unit) {
  const ChunkId chunk = repair.chunk;
  UnitSlot whole = repair.whole;
  whole.unit = unit;
  state_.image.before_change(chunk);
  Chunk& found = state_.chunks.find(chunk)->second;
  // Free once a later batch than all that may name them is below the journal's tail. A checkpoint that is under way now
  // has an older tail than that, and the old map.
  SlotUnits(state_).relocate(found, repair.index, whole, journal_.next());
  if (!found.slots.inherited().empty()) state_.chunks.note_scattered(chunk);
  state_.to_compact.add(chunk);
  listener_.on_unit_moved();
}

}  // namespace cairn::engine
