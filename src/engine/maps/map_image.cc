#include "engine/maps/map_image.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

#include "base/assert.h"
#include "engine/maps/chunk_record.h"

namespace cairn::engine {
namespace {

// A delta that grows to k of n slots costs k/2 + n/k slots a checkpoint, which is least at k * k = 2n.
bool is_worth_a_delta(const Chunk& chunk, SlotMask slots) {
  const auto changed = static_cast<ptrdiff_t>(std::popcount(slots));
  const ptrdiff_t mapped = std::ranges::count_if(chunk.slots, &UnitSlot::mapped);
  return changed < mapped && changed * changed <= 2 * mapped;
}

// Leaves out the references that the stored map has already, and lists those that only it has.
void subtract_stored_units(MapUpdate& update, std::vector<Unit> stored) {
  std::vector<Unit> current = std::exchange(update.added, {});
  if (current == stored) return;
  std::ranges::sort(current);
  std::ranges::sort(stored);
  std::ranges::set_difference(current, stored, std::back_inserter(update.added));
  std::ranges::set_difference(stored, current, std::back_inserter(update.removed));
}

// About what the blocks with the reference counts of these units take.
size_t count_block_bytes(const std::vector<Unit>& ascending) {
  size_t blocks = 0;
  uint32_t last = UINT32_MAX;
  for (const Unit unit : ascending) {
    const uint32_t block = unit.value / UnitCounts::kBlockUnits;
    if (std::exchange(last, block) != block) ++blocks;
  }
  return blocks * UnitCounts::kBlockUnits / 8;
}

}  // namespace

void MapImage::encode(ChunkId id, SlotMask changed, Part& out) const {
  const auto found = chunks_.find(id);
  const Chunk* chunk = found != chunks_.end() ? &found->second : nullptr;
  const std::optional<IndexEntry> stored = chunks_.index().find(id);
  if (chunk != nullptr && !has_planted_bug_) changed |= chunk->delta_slots;
  const bool as_delta = writes_deltas_ && chunk != nullptr && stored && is_worth_a_delta(*chunk, changed);
  const auto put = [&out](std::string key, std::optional<std::string> value) {
    out.bytes += key.size() + (value ? value->size() : 0);
    out.records.push_back({std::move(key), std::move(value)});
  };
  if (as_delta) {
    put(delta_key(id), encode_delta(*chunk, changed));
  } else {
    put(chunk_key(id), chunk != nullptr ? std::optional(encode_chunk(*chunk)) : std::nullopt);
    if (stored && stored->has_delta) put(delta_key(id), std::nullopt);
  }
  MapUpdate update = chunk != nullptr ? MapUpdate::of(id, *chunk, as_delta) : MapUpdate{.id = id};
  out.chunks.push_back({.id = id, .units = update.added, .delta_slots = as_delta ? changed : 0});
  subtract_stored_units(update, stored_units_.at(id));
  out.bytes += count_block_bytes(update.added) + count_block_bytes(update.removed);
  out.updates.push_back(std::move(update));
}

void MapImage::before_change(ChunkId chunk, SlotMask slots) {
  if (auto known = changed_.find(chunk); known != changed_.end()) {
    known.value() |= slots;
    return;
  }
  if (active_ && waiting_.contains(chunk)) take(chunk, preserved_.emplace_back());
  if (!holds(chunk)) {
    const auto found = chunks_.find(chunk);
    stored_units_.emplace(chunk, found != chunks_.end() ? found->second.units() : std::vector<Unit>());
  }
  changed_.emplace(chunk, slots);
}

void MapImage::before_clone(ChunkId source, ChunkId clone) {
  auto& clones = clones_[source];
  if (clones.empty() || clones.back() != clone) clones.push_back(clone);
}

// The chunk, and what was cloned from it, and from that.
void MapImage::take(ChunkId first, Part& out) {
  std::vector<ChunkId> todo{first};
  while (!todo.empty()) {
    const ChunkId chunk = todo.back();
    todo.pop_back();
    const auto waiting = waiting_.extract(chunk);
    if (waiting.empty()) continue;  // written before, with its clones
    encode(chunk, waiting.mapped(), out);
    done_.insert(chunk);
    const auto clones = image_clones_.find(chunk);
    if (clones != image_clones_.end()) todo.insert(todo.end(), clones->second.begin(), clones->second.end());
  }
}

void MapImage::begin() {
  ASSERT(!active_ && waiting_.empty() && preserved_.empty() && done_.empty());
  active_ = true;
  waiting_.insert(changed_.begin(), changed_.end());
  changed_ = {};
  image_clones_ = std::exchange(clones_, {});
}

MapImage::Part MapImage::next(size_t bytes) {
  ASSERT(active_);
  Part part;
  for (; part.bytes < bytes && !preserved_.empty(); preserved_.pop_front()) {
    Part& early = preserved_.front();
    std::ranges::move(early.records, std::back_inserter(part.records));
    std::ranges::move(early.updates, std::back_inserter(part.updates));
    std::ranges::move(early.chunks, std::back_inserter(part.chunks));
    part.bytes += early.bytes;
  }
  while (part.bytes < bytes && !waiting_.empty()) take(waiting_.begin()->first, part);
  return part;
}

void MapImage::stored(Part part) {
  for (Part::Saved& saved : part.chunks) {
    stored_units_.at(saved.id) = std::move(saved.units);
    if (const auto found = chunks_.find(saved.id); found != chunks_.end())
      found->second.delta_slots = saved.delta_slots;
  }
}

void MapImage::end() {
  ASSERT(active_ && waiting_.empty() && preserved_.empty());
  active_ = false;
  for (const ChunkId& chunk : done_) {
    if (changed_.contains(chunk)) continue;
    stored_units_.erase(chunk);
    chunks_.on_saved(chunk);
  }
  stored_units_.rehash(0);  // frees the room that a burst of changes took
  done_.clear();
  image_clones_.clear();
}

void MapImage::abort() {
  ASSERT(active_);
  active_ = false;
  for (const ChunkId& chunk : done_) changed_[chunk] = kAllSlots;
  for (const auto& [chunk, slots] : waiting_) changed_[chunk] |= slots;
  waiting_.clear();
  preserved_.clear();
  done_.clear();
  for (auto& [source, clones] : image_clones_) {
    auto& all = clones_[source];
    all.insert(all.end(), clones.begin(), clones.end());
  }
  image_clones_.clear();
}

}  // namespace cairn::engine
