#include "engine/maps/slot_cache.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <memory>
#include <utility>

#include "base/assert.h"
#include "engine/maps/stored_maps.h"

namespace cairn::engine {
namespace {

constexpr uint64_t kChunkNodeBytes = 160;   // a resident chunk, without its slots
constexpr uint64_t kChangeNoteBytes = 384;  // what MapImage keeps of a changed chunk
constexpr size_t kLookAtOnce = 64;
constexpr size_t kMaxEarlyLoads = 256;  // Other reads of the store wait behind them.
// However small the cache is, fewer changed maps don't justify a checkpoint.
constexpr size_t kMapsWorthSaving = 64;

}  // namespace

ChunkPin SlotCache::pin(ChunkId chunk) {
  ++pins_[chunk];
  return {*this, chunk};
}

void SlotCache::unpin(ChunkId chunk) {
  auto found = pins_.find(chunk);
  ASSERT(found != pins_.end());
  if (--found.value() == 0) pins_.erase(found);
}

bool SlotCache::has(ChunkId chunk) const {
  const auto found = map_.chunks.find(chunk);
  return found == map_.chunks.end() || found->second.slots.loaded();
}

uint64_t SlotCache::memory_bytes() const {
  return map_.chunks.resident().size() * kChunkNodeBytes + map_.image.held() * kChangeNoteBytes + slot_bytes_;
}

uint64_t SlotCache::budget() const { return limit_ - std::min(map_.index.memory_bytes(), limit_ / 4 * 3); }

bool SlotCache::is_crowded() const {
  const size_t changes = map_.image.changes();
  return changes > kMapsWorthSaving && changes > map_.chunks.resident().size() / 2 && memory_bytes() > budget() / 8 * 7;
}

bool SlotCache::is_overfull() const {
  return map_.image.held() > 2 * kMapsWorthSaving && memory_bytes() > budget() + budget() / 8;
}

void SlotCache::offer(ChunkId id, Chunk chunk) {
  if (memory_bytes() + kChunkNodeBytes + chunk.slots.memory_bytes() > budget()) return;
  count(map_.chunks.make_resident(id, std::move(chunk))->second);
}

void SlotCache::done_with(ChunkId chunk) {
  const auto found = map_.chunks.find_resident(chunk);
  if (found != map_.chunks.end()) found->second.used_lately = false;
}

void SlotCache::count(Chunk& chunk) {
  const uint32_t now = chunk.slots.memory_bytes();
  slot_bytes_ += now - uint64_t{std::exchange(chunk.counted_bytes, now)};
  chunk.used_lately = true;
  chunk.slots_address = std::bit_cast<uintptr_t>(std::to_address(chunk.slots.begin()));
}

void SlotCache::forget(Chunk& chunk) { slot_bytes_ -= std::exchange(chunk.counted_bytes, 0); }

Task<Result<void>> SlotCache::load(ChunkId chunk) {
  while (!has(chunk)) {
    if (stopping_) co_return Error(Errc::closed, "the shard is closing");
    // One at a time: what comes from the store is then what the chunk is, since nobody can have changed it.
    if (!loading_.insert(chunk).second) {
      arrived_.reset();
      (void)co_await arrived_.wait();
      continue;
    }
    auto fetched = co_await fetch(chunk);
    loading_.erase(chunk);
    arrived_.set();
    if (!fetched) {
      if (fetched.code() == Errc::corrupt) map_.damaged.add_corrupt_map(chunk);
      co_return std::move(fetched).error().with_context(fmt::format("the map of chunk {}", chunk.to_string()));
    }
  }
  co_return Result<void>{};
}

void SlotCache::start_load(ChunkId chunk, Scope& scope) {
  if (loading_.size() >= kMaxEarlyLoads || has(chunk) || loading_.contains(chunk)) return;
  scope.spawn([](SlotCache* self, ChunkId id) -> Task<void> { (void)co_await self->load(id); }, this, chunk);
}

Task<void> SlotCache::block_loads(ChunkId chunk) {
  while (!loading_.insert(chunk).second) {
    arrived_.reset();
    (void)co_await arrived_.wait();
  }
}

Task<Result<void>> SlotCache::load_and_unblock(ChunkId chunk) {
  ASSERT(loading_.contains(chunk));
  Result<void> fetched;
  if (!has(chunk)) fetched = co_await fetch(chunk);
  loading_.erase(chunk);
  arrived_.set();
  co_return fetched;
}

// The scrub loads every map, so this also verifies the whole index in each pass.
Result<Chunk> SlotCache::decode_and_verify(const Result<StoredMap>& values, const IndexEntry& entry) {
  if (!values || values->delta.has_value() != entry.has_delta) {
    return Error(Errc::corrupt, "it is missing from the metadata store");
  }
  TRY(Chunk stored, values->decode(map_.unit_count));
  if (UnitDigest::of(stored.units()) != entry.units) {
    on_wrong_units_(Error(
        Errc::corrupt, fmt::format("the map of chunk {} does not match the reference counts", entry.id.to_string())));
    return Error(Errc::corrupt, "it does not match the reference counts");
  }
  // A split raises the group's number.
  if (stored.last_change != entry.last_change || stored.size != entry.size || stored.group > entry.group) {
    return Error(Errc::corrupt, "the metadata store has a different version of it");
  }
  return stored;
}

Task<Result<void>> SlotCache::fetch(ChunkId id) {
  const IndexEntry entry = map_.chunks.index().find(id).value_or(IndexEntry{});
  ASSERT(entry.id == id);
  const auto values = co_await read_map(&store_, id, entry.has_delta);
  shrink();
  // The store reports its own unreadable blocks, and they say nothing against the index.
  if (!values && values.code() != Errc::not_found) co_return values.error();
  Result<Chunk> stored = decode_and_verify(values, entry);
  if (!stored) {
    co_await map_.index.invalidate();
    co_return std::move(stored).error();
  }
  Chunk& chunk = map_.chunks[id];
  ASSERT(!chunk.slots.loaded());
  chunk.slots = std::move(stored->slots);
  chunk.delta_slots = stored->delta_slots;
  chunk.mapped_slots = static_cast<uint8_t>(entry.units.references - chunk.slots.inherited().size());
  count(chunk);
  map_.damaged.forget_corrupt_map(id);
  metrics_.loads.add();
  co_return Result<void>{};
}

bool SlotCache::may_go(ChunkId id, const Chunk& chunk) const {
  return !map_.image.holds(id, chunk) && !pins_.contains(id) && !map_.damaged.has_pages_of(id);
}

// By the clock: a chunk that was used since the hand came by last stays once more.
void SlotCache::shrink() {
  if (memory_bytes() > std::max(budget(), try_above_) && !holding_all_) {
    ChunkMap::Resident& resident = map_.chunks.resident();
    auto at = resident.upper_bound(hand_);
    for (size_t i = 0; i < kLookAtOnce && !resident.empty() && memory_bytes() > budget(); ++i) {
      if (at == resident.end()) at = resident.begin();
      hand_ = at->first;
      if (std::exchange(at->second.used_lately, false) || !may_go(hand_, at->second)) {
        ++at;
        ++passed_;
        continue;
      }
      forget(at->second);
      at = map_.chunks.evict(at);
      passed_ = try_above_ = 0;
    }
    if (passed_ > 2 * resident.size()) {
      passed_ = 0;
      try_above_ = memory_bytes() + budget() / 64;
    }
  }
  metrics_.map_bytes.set(static_cast<int64_t>(memory_bytes()));
}

// Two rounds at most, because readers may load maps as fast as they are evicted.
Task<void> SlotCache::trim() {
  passed_ = try_above_ = 0;
  shrink();
  for (size_t steps = 2 * map_.chunks.resident().size() / kLookAtOnce + 1; steps > 0 && memory_bytes() > budget();
       --steps) {
    co_await loop_.yield();
    shrink();
  }
}

Task<Result<void>> SlotCache::hold_all() {
  holding_all_ = true;
  for (auto id = map_.chunks.next_after(std::nullopt); id; id = map_.chunks.next_after(id)) CO_TRY(co_await load(*id));
  co_return Result<void>{};
}

Task<void> SlotCache::stop() {
  stopping_ = true;
  while (!loading_.empty()) {
    arrived_.reset();
    (void)co_await arrived_.wait();
  }
}

}  // namespace cairn::engine
