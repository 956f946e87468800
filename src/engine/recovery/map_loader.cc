#include "engine/recovery/map_loader.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/log.h"
#include "engine/maps/chunk_record.h"
#include "engine/maps/stored_maps.h"
#include "reactor/scope.h"

namespace cairn::engine {
namespace {

constexpr uint32_t kIndexRecordsPerTurn = 256;

Result<void> add_scanned_maps(ShardState& state, const StoredMaps& page) {
  std::vector<MapUpdate> updates;
  updates.reserve(page.maps.size());
  for (const StoredMap& stored : page.maps) {
    TRY(Chunk chunk, stored.decode(state.layout.unit_count));
    chunk.group = state.splits.owner(chunk.group, stored.id);
    updates.push_back(MapUpdate::of(stored.id, chunk, stored.delta.has_value()));
    state.slots.offer(stored.id, std::move(chunk));
  }
  state.stored_index.add_loaded(updates);
  return {};
}

Task<void> scan_next_maps(ShardState* state, std::optional<ChunkId> after, Result<StoredMaps>* page) {
  *page = co_await scan_maps(&state->context.store, after);
}

// Another thread reads the next page while this one is decoded, which takes about as long.
Task<Result<void>> scan_all_maps(ShardState* state) {
  Scope scope(state->context.loop);
  Result<StoredMaps> next = StoredMaps{};
  scope.spawn(&scan_next_maps, state, std::nullopt, &next);
  for (;;) {
    co_await scope.join();
    CO_TRY(const StoredMaps page, std::exchange(next, StoredMaps{}));
    if (page.more) scope.spawn(&scan_next_maps, state, page.maps.back().id, &next);
    const auto added = add_scanned_maps(*state, page);
    if (added && page.more) continue;
    co_await scope.join();
    co_return added;
  }
}

// For a checkpoint without a count. The pages begin at other keys than those of scan_all_maps(), and only an empty one
// ends the pass.
Task<Result<void>> recount_maps(kv::OrderedStore* store, uint64_t loaded) {
  kv::ScanOptions options{
      .begin = key_prefix(KeySpace::chunk), .end = key_prefix(KeySpace::damage), .max_items = 617, .keys_only = true};
  uint64_t found = 0;
  for (;;) {
    CO_TRY(const auto page, co_await store->scan(options));
    if (page.items.empty()) break;
    found += page.items.size();
    options.begin = page.items.back().key + '\0';
  }
  if (found == loaded) co_return Result<void>{};
  co_return Error(Errc::corrupt,
                  fmt::format("the metadata store returned {} chunk maps, and {} when it was read again. Nothing was "
                              "changed. Check the disk of the data directory and restart",
                              loaded, found));
}

// Every unit that no loaded map references is free, so a scan alone isn't trusted: a point read confirms it.
Task<Result<void>> build_index_from_maps(ShardState* state, uint64_t checkpoint) {
  CO_TRY(co_await scan_all_maps(state));
  co_await state->slots.trim();
  const uint64_t loaded = state->chunks.index().size() + state->chunks.index().deltas();
  CO_TRY(const auto stored, co_await state->context.store.get(key_prefix(KeySpace::chunk_count)));
  CO_TRY(const bool counted, check_chunk_count(stored, checkpoint, loaded));
  if (counted) co_return Result<void>{};
  co_return co_await recount_maps(&state->context.store, loaded);
}

Task<void> claim_referenced_units(ShardState* state) {
  const UnitCounts& references = state->stored_index.references();
  uint32_t seen = 0;
  for (uint32_t block = 0; block < references.block_count(); ++block) {
    if (!references.has_block(block)) continue;
    references.for_each_in_block(block, [state](Unit unit, uint32_t count) { state->space.claim_used(unit, count); });
    if (++seen % kIndexRecordsPerTurn == 0) co_await state->context.loop.yield();
  }
}

}  // namespace

Task<Result<std::vector<ChunkId>>> load_chunks(ShardState* state, uint64_t checkpoint, std::map<GroupId, Index> marks) {
  const Result<bool> has_index = co_await state->stored_index.load(checkpoint);
  if (!has_index) {
    if (has_index.code() != Errc::corrupt) co_return has_index.error();
    LOG(warn, "shard {}: rebuilding the chunk index from all chunk maps: {}", state->extent.shard,
        has_index.error().message());
  }
  if (!has_index.value_or(false)) CO_TRY(co_await build_index_from_maps(state, checkpoint));
  co_await claim_referenced_units(state);

  std::vector<ChunkId> ahead;
  std::map<GroupId, int64_t> references;
  std::vector<IndexEntry> entries;
  uint32_t seen = 0;
  // Nothing changes the index until the shard is open.
  for (const auto& [first, page] : state->chunks.index().pages()) {
    entries.clear();
    const bool is_valid = decode_index_page(first, page, entries);
    ASSERT(is_valid);
    for (const IndexEntry& entry : entries) {
      const GroupId group = state->splits.owner(entry.group, entry.id);
      references[group] += static_cast<int64_t>(entry.units.references);
      if (entry.last_change > marks[group]) ahead.push_back(entry.id);
    }
    if (++seen % kIndexRecordsPerTurn == 0) co_await state->context.loop.yield();
  }
  for (const auto& [group, count] : references) {
    const int64_t extra = std::clamp<int64_t>(state->stored_index.extra_references(group), 0, count);
    state->groups[group].used_units = static_cast<uint64_t>(count - extra);
  }
  co_return ahead;
}

}  // namespace cairn::engine
