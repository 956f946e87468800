#include "engine/maps/chunk_map.h"

#include <algorithm>

#include "engine/maps/group_scan.h"
#include "engine/shard/splits.h"

namespace cairn::engine {

const Slots::Body Slots::none_;

// Nobody writes to it: change() asks loaded() first.
void Slots::unload() { body_ = std::shared_ptr<Body>(std::shared_ptr<Body>(), const_cast<Body*>(&none_)); }

uint32_t Slots::memory_bytes() const {
  if (!loaded() || !body_) return 0;
  constexpr size_t kBlocks = 48;  // what malloc and the count of owners add
  // Each write asks, so the slots are not visited.
  const size_t slot_bytes = sizeof(UnitSlot) + (body_->has_fingerprints ? sizeof(Fingerprints::Values) : 0);
  return static_cast<uint32_t>(sizeof(Body) + kBlocks + body_->units.capacity() * slot_bytes +
                               body_->inherited.capacity() * sizeof(Inherited));
}

void Chunk::prefetch_slots(SlotMask wanted) const {
  slots.prefetch_body();
  for (; wanted != 0; wanted &= wanted - 1) {
    const uintptr_t slot = slots_address + std::countr_zero(wanted) * sizeof(UnitSlot);
    __builtin_prefetch(std::bit_cast<const void*>(slot));
    __builtin_prefetch(std::bit_cast<const void*>(slot + sizeof(UnitSlot) - 1));
  }
}

std::vector<Unit> Chunk::units() const {
  std::vector<Unit> all;
  all.reserve(slots.size() + slots.inherited().size());
  for (const UnitSlot& one : slots) {
    if (one.mapped()) all.push_back(one.unit);
  }
  for (const Inherited& one : slots.inherited()) all.push_back(one.unit);
  return all;
}

std::optional<ChunkStat> ChunkMap::stat_in_index(const ChunkId& id) const {
  const auto entry = index_.find(id);
  if (!entry || erased_.contains(id)) return std::nullopt;
  return ChunkStat{.size = entry->size,
                   .last_change = entry->last_change,
                   .group = splits_ != nullptr ? splits_->owner(entry->group, id) : entry->group};
}

std::optional<ChunkStat> ChunkMap::stat(const ChunkId& id) const {
  const auto found = const_cast<ChunkMap&>(*this).find_resident(id);
  if (found == end()) return stat_in_index(id);
  const Chunk& chunk = found->second;
  return ChunkStat{.size = chunk.size, .last_change = chunk.last_change, .group = chunk.group};
}

ChunkMap::Iterator ChunkMap::make_resident(const ChunkId& id, Chunk chunk) {
  const auto [at, is_new] = resident_.try_emplace(id, std::move(chunk));
  ASSERT(is_new);
  table_of(id).insert(at);
  return at;
}

ChunkMap::Iterator ChunkMap::find_in_index(const ChunkId& id) {
  const auto stored = stat_in_index(id);
  if (!stored) return end();
  Chunk chunk{.group = stored->group, .size = stored->size, .last_change = stored->last_change, .slots = {}};
  chunk.slots.unload();
  return make_resident(id, std::move(chunk));
}

Chunk& ChunkMap::operator[](const ChunkId& id) {
  if (const auto found = find(id); found != end()) return found->second;
  erased_.erase(id);
  if (on_create_) on_create_(id);
  return make_resident(id, {})->second;
}

void ChunkMap::erase(Iterator chunk) {
  erased_.insert(chunk->first);
  evict(chunk);
}

ChunkMap::Iterator ChunkMap::evict(Iterator chunk) {
  table_of(chunk->first).erase(chunk->first);
  return resident_.erase(chunk);
}

std::optional<ChunkId> ChunkMap::next_after(std::optional<ChunkId> after) const {
  const auto resident = after ? resident_.upper_bound(*after) : resident_.begin();
  for (auto stored = index_.next_after(after); stored; stored = index_.next_after(stored->id)) {
    if (resident != end() && resident->first < stored->id) break;
    if (!erased_.contains(stored->id)) return stored->id;
  }
  return resident == end() ? std::nullopt : std::optional(resident->first);
}

std::optional<ChunkId> ChunkMap::next_scattered(std::optional<ChunkId> after) const {
  const auto stored = index_.next_scattered(after);
  const auto changed = after ? scattered_.upper_bound(*after) : scattered_.begin();
  return changed != scattered_.end() && (!stored || *changed < *stored) ? *changed : stored;
}

ListStep ChunkMap::list_group(GroupId group, ChunkId after, ChunkId until, size_t limit) const {
  constexpr size_t kResidentPerStep = 2048;
  ASSERT(splits_ != nullptr);
  const GroupScanStep stored =
      scan_group(index_, *splits_, {.group = group, .after = after, .until = until, .limit = limit});
  ListStep step{.reached = stored.reached};
  size_t visited = 0;
  for (auto at = resident_.upper_bound(after); at != end() && !(step.reached < at->first); ++at) {
    if (at->second.group == group) step.ids.push_back(at->first);
    if (++visited == kResidentPerStep || step.ids.size() == limit) step.reached = at->first;
  }
  for (const IndexEntry& entry : stored.entries) {
    if (step.reached < entry.id) break;
    if (!resident_.contains(entry.id) && !erased_.contains(entry.id)) step.ids.push_back(entry.id);
  }
  std::ranges::sort(step.ids);
  if (step.ids.size() > limit) {
    step.ids.resize(limit);
    step.reached = step.ids.back();
  }
  return step;
}

}  // namespace cairn::engine
