#include "engine/space/defragmenter.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "engine/device/device_group.h"
#include "engine/scrub/unit_check.h"
#include "engine/space/group_units.h"
#include "engine/space/slot_units.h"
#include "reactor/backoff.h"

namespace cairn::engine {
namespace {

constexpr Duration kRemapRetryInterval = milliseconds(10);
constexpr size_t kUnitsPerCopyRequest = mem::kMaxBlock / kUnitBytes;

// Rewriting takes at most a quarter of the time. The shards of a slow disk share that quarter.
Duration pause_after_rewrite(const ShardState& state, Duration took) {
  const BlockDevice& device = state.context.device;
  const uint64_t shards = device.is_slow() ? device.size_bytes() / state.extent.length : 1;
  return took * static_cast<int64_t>(4 * shards - 1);
}

// How many copies from `first` on one request can cover.
size_t adjacent_copies(const auto& copies, size_t first) {
  uint32_t count = 1;
  while (count < kUnitsPerCopyRequest && first + count < copies.size() &&
         copies[first + count].fresh.unit == copies[first].fresh.unit + count) {
    ++count;
  }
  return count;
}

}  // namespace

Task<void> Defragmenter::run(CancelToken token) {
  Duration pause;
  do {
    pause = co_await rewrite_next(token);
  } while (co_await state_.context.loop.sleep(pause, token));
}

Task<Duration> Defragmenter::rewrite_next(CancelToken token) {
  const Result<ChunkId> id = co_await state_.fragmented.watch_next(token);
  if (!id) co_return Duration();
  const Time began = state_.context.loop.now();
  const bool rewritten = !state_.context.device.is_solid_state() && co_await rewrite(*id, token);
  state_.fragmented.end_watch();
  if (rewritten) {
    // Its neighbor probably has the same history, so one report leads through a whole volume.
    if (const auto next = state_.chunks.next_after(*id)) state_.fragmented.add_neighbor(*next);
  }
  co_return pause_after_rewrite(state_, state_.context.loop.now() - began);
}

bool Defragmenter::has_room() const {
  const Space& space = state_.space;
  if (space.unpromised() < space.total() / 8 + kUnitsPerChunk) return false;
  const UnitAllocator& allocator = space.allocator();
  return std::cmp_greater_equal(std::popcount(allocator.free_mask(allocator.emptiest_region(0))), kRegionUnits / 4);
}

Task<bool> Defragmenter::rewrite(ChunkId id, CancelToken token) {
  if (!is_active() || !has_room()) co_return false;
  const ChunkPin pin = state_.slots.pin(id);
  if (!co_await state_.slots.load(id) || slots_to_move(id) == 0) co_return false;
  // As a client, so that it takes none of the memory that checkpoints rely on.
  auto data = co_await reader_.read(id, 0, kChunkBytes, token, mem::Purpose::client, IoClass::background);
  if (!data || !is_active() || !has_room()) co_return false;
  SlotMask slots = slots_to_move(id);
  if (data->size() < kChunkBytes) slots &= (SlotMask{1} << data->size() / kUnitBytes) - 1;
  if (slots == 0) co_return false;

  const Copies copies = allocate(state_.chunks.find(id)->second, slots);
  // The data is released at the end of this statement. Holding it while verify() waits for memory could deadlock.
  bool copied = co_await write_copies(&copies, *std::move(data));
  if (copied) copied = co_await verify(&copies, token);
  // The old units are released when the journal's tail passes `by`. A checkpoint with the old map must not do that.
  const auto may_remap = [this] {
    return !is_active() || !state_.image.active() || checkpoint_began_at_ != journal_.next();
  };
  if (!co_await poll_until(state_.context.loop, {kRemapRetryInterval}, Time::never(), token, may_remap)) copied = false;
  const Lsn by(journal_.next().value - 1);
  bool moved = false;
  for (const Copy& copy : copies) {
    if (copied && is_active() && remap(id, copy, by)) {
      moved = true;
    } else {
      state_.space.abandon(copy.fresh.unit, by);
    }
  }
  state_.update_space_metrics();
  listener_.on_unit_moved();
  co_return moved;
}

SlotMask Defragmenter::shared_slots(const Chunk& chunk) const {
  SlotMask shared = 0;
  for (uint32_t slot = 0; slot < chunk.slots.size(); ++slot) {
    if (chunk.slots[slot].mapped() && state_.space.is_shared(chunk.slots[slot].unit)) shared |= SlotMask{1} << slot;
  }
  return shared;
}

SlotMask Defragmenter::slots_to_move(ChunkId id) const {
  const auto found = state_.chunks.find(id);
  if (found == state_.chunks.end()) return 0;
  const Chunk& chunk = found->second;
  const uint32_t seeks = seeks_in_disk_order(chunk);
  if (seeks <= state_.options.max_chunk_seeks) return 0;
  SlotMask slots = 0;
  for (uint32_t slot = 0; slot < chunk.slots.size(); ++slot) {
    if (chunk.slots[slot].mapped() && state_.fragmented.changed_pages(slot) != UINT16_MAX) slots |= SlotMask{1} << slot;
  }
  const SlotMask shared = slots & shared_slots(chunk);
  if (std::cmp_greater(std::popcount(shared), state_.fragmented.copy_budget())) slots &= ~shared;
  return seeks_in_disk_order(chunk, ~slots) <= seeks / 2 ? slots : 0;
}

Defragmenter::Copies Defragmenter::allocate(const Chunk& chunk, SlotMask slots) {
  const auto count = static_cast<uint32_t>(std::popcount(slots));
  const bool reserved = state_.space.try_reserve(count, 0);
  ASSERT(reserved);
  std::vector<UnitRun> runs;
  state_.space.take(count, runs);
  Copies copies;
  for (const UnitRun& run : runs) {
    for (uint32_t i = 0; i < run.count; ++i, slots &= slots - 1) {
      const auto slot = static_cast<uint32_t>(std::countr_zero(slots));
      UnitSlot fresh = chunk.slots[slot];
      fresh.unit = run.first + i;
      copies.push_back({slot, fresh});
    }
  }
  return copies;
}

Task<bool> Defragmenter::write_copies(const Copies* copies, mem::BufChain data) {
  DeviceGroup writes(state_.context.device, copies->size(), IoClass::background);
  for (size_t at = 0; at < copies->size();) {
    const uint64_t offset = state_.layout.unit_offset((*copies)[at].fresh.unit);
    mem::BufChain run;
    for (const size_t end = at + adjacent_copies(*copies, at); at < end; ++at) {
      run.append(data.slice(size_t{(*copies)[at].slot} * kUnitBytes, kUnitBytes));
    }
    writes.add(IoRequest::Op::write, offset, std::move(run));
  }
  state_.metrics.gathered_bytes.add(copies->size() * kUnitBytes);
  Errc written = co_await writes;
  if (written == Errc::ok) {
    state_.metrics.flushes.add();
    written = (co_await flush(state_.context.device)).code();
  }
  if (written == Errc::ok) co_return true;
  journal_.fence(Error(written, fmt::format("writing a defragmented chunk failed ({})", errc_name(written))));
  co_return false;
}

// A write that the device has dropped or corrupted must not replace intact data.
Task<bool> Defragmenter::verify(const Copies* copies, CancelToken token) {
  const auto memory = co_await state_.context.pool.alloc(mem::kMaxBlock, mem::Purpose::client, token);
  if (!memory) co_return false;
  for (size_t at = 0; at < copies->size();) {
    const size_t count = adjacent_copies(*copies, at);
    DeviceGroup reads(state_.context.device, 1, IoClass::background);
    reads.add(IoRequest::Op::read, state_.layout.unit_offset((*copies)[at].fresh.unit),
              memory->slice(0, count * kUnitBytes));
    state_.metrics.read_bytes.add(count * kUnitBytes);
    if (co_await reads != Errc::ok) co_return false;
    for (size_t i = 0; i < count; ++i, ++at) {
      const auto& [slot, fresh] = (*copies)[at];
      const auto pages = static_cast<uint16_t>(fresh.present & ~state_.fragmented.changed_pages(slot));
      if (mismatches(fresh, pages, memory->bytes().subspan(i * kUnitBytes, kUnitBytes)) != 0) co_return false;
    }
  }
  co_return true;
}

bool Defragmenter::remap(ChunkId id, const Copy& copy, Lsn by) {
  const uint16_t changed = state_.fragmented.changed_pages(copy.slot);
  if (changed == UINT16_MAX) return false;
  Chunk& chunk = state_.chunks.find(id)->second;
  // A slot that was written meanwhile keeps its own unit, and the copy replaces only the inherited ones.
  const auto inherited = static_cast<uint16_t>(chunk.inherited_pages(copy.slot) & ~changed);
  if (changed != 0 && inherited == 0) return false;
  if (changed != 0 || state_.space.is_shared(chunk.slots[copy.slot].unit)) {
    if (!state_.fragmented.try_spend_copy()) return false;
  }
  const GroupUnits counted(state_, chunk.group);
  state_.image.before_change(id);
  state_.space.adopt(copy.fresh.unit);
  state_.cache.erase_unit(copy.fresh.unit);
  if (changed == 0) {
    SlotUnits(state_).relocate(chunk, copy.slot, copy.fresh, by);
  } else {
    SlotUnits(state_).relocate_inherited(chunk, {copy.fresh.unit, inherited, static_cast<uint8_t>(copy.slot)}, by);
  }
  state_.slots.count(chunk);
  state_.to_compact.add(id);
  return true;
}

}  // namespace cairn::engine
