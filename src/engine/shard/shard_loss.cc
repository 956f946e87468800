// Chunks whose maps are corrupt, and what takes their place.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "engine/repair_source.h"
#include "engine/scrub/map_replacement.h"
#include "engine/shard/shard_impl.h"
#include "engine/space/group_units.h"
#include "engine/space/slot_units.h"

namespace cairn::engine {
namespace {

// The format has lost pages only in slots with a unit. Nothing is written to these units.
Result<void> map_lost_pages(ShardState& state, ChunkId id, Lsn next) {
  const auto found = state.chunks.find(id);
  if (found == state.chunks.end()) return Error(Errc::not_found, "no such chunk");
  Chunk& chunk = found->second;
  ASSERT(chunk.units().empty());
  const uint32_t pages = pages_of(chunk.size);
  const uint32_t slots = (pages + kPagesPerUnit - 1) / kPagesPerUnit;
  if (!state.space.try_reserve(slots, state.space.reserve_units()))
    return Error(Errc::no_space, "the shard is full: delete data or add a device");
  const GroupUnits counted(state, chunk.group);
  state.image.before_change(id);
  for (uint32_t slot = 0; slot < slots; ++slot) {
    SlotUnits(state).give_own(chunk, slot, state.space.take_home(), next);
    const uint32_t count = std::min(kPagesPerUnit, pages - slot * kPagesPerUnit);
    chunk.slot(slot).lost = static_cast<uint16_t>((1U << count) - 1);
  }
  state.slots.count(chunk);
  state.damaged.add_if_lost(id);
  state.update_space_metrics();
  return {};
}

}  // namespace

Task<bool> ShardImpl::has_corrupt_map(ChunkId chunk) {
  if (state_.damage) co_return false;
  co_return (co_await state_.slots.load(chunk)).code() == Errc::corrupt;
}

Task<Result<void>> ShardImpl::restore(ChunkId chunk, mem::BufChain content, CancelToken token) {
  CO_TRY(health());
  const auto current = stat(chunk);
  if (!current) co_return Result<void>{};
  MapReplacement replacement(state_, journal_, chunk, *current);
  co_return co_await replacement.with_content(std::move(content), token);
}

// The caller has pinned the chunk.
Task<Result<void>> ShardImpl::load_or_replace_map(ChunkId chunk, EntryKind kind, CancelToken token) {
  Result<void> loaded = co_await state_.slots.load(chunk);
  if (loaded.code() != Errc::corrupt || !health()) co_return loaded;
  MapReplacement replacement(state_, journal_, chunk, stat(chunk).value_or(ChunkStat()));
  Result<void> replaced = loaded;
  if (kind == EntryKind::chunk_delete) {
    // If the entry is never applied, reads must still fail.
    replaced = co_await replacement.with_lost_pages();
  } else if (state_.options.repair != nullptr) {
    auto content = co_await state_.options.repair->fetch_chunk(this, chunk, token);
    if (content.code() == Errc::busy) replaced = content.error();
    if (content) replaced = co_await replacement.with_content(*std::move(content), token);
  }
  CO_TRY(health());
  if (state_.slots.has(chunk)) co_return Result<void>{};
  co_return replaced.code() == Errc::busy ? replaced : loaded;
}

Task<Result<void>> ShardImpl::mark_lost(ChunkId chunk) {
  CO_TRY(co_await state_.slots.load(chunk));
  CO_TRY(health());
  CO_TRY(map_lost_pages(state_, chunk, journal_.next()));
  note_change();
  co_return co_await checkpoint();
}

}  // namespace cairn::engine
