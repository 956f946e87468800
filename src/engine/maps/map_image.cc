#include "engine/maps/map_image.h"

#include <algorithm>
#include <bit>
#include <boost/container/small_vector.hpp>
#include <iterator>
#include <span>
#include <utility>

#include "base/assert.h"
#include "base/prefetch.h"
#include "engine/maps/chunk_record.h"

namespace cairn::engine {
namespace {

// A delta that grows to k of n slots costs k/2 + n/k slots a checkpoint, which is least at k * k = 2n.
bool is_worth_a_delta(const Chunk& chunk, SlotMask slots) {
  const int changed = std::popcount(slots);
  const int mapped = chunk.mapped_slots;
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

// An object that is not aligned may end in one more cache line.
void prefetch_object(const auto& object) {
  const auto bytes = std::as_bytes(std::span(&object, 1));
  prefetch(bytes);
  prefetch(bytes.last(1));
}

}  // namespace

bool MapImage::holds(ChunkId id) const {
  const auto found = chunks_.find_resident(id);
  return found != chunks_.end() ? holds(id, found->second) : remapped_.contains(id);
}

ChangeMark MapImage::record_change(ChunkId id, Chunk* chunk, SlotMask slots) {
  ChangeMark mark = chunk != nullptr ? chunk->change : ChangeMark();
  if (mark.generation == 0) {
    if (const auto found = remapped_.find(id); found != remapped_.end()) mark = found->second.change;
  }
  if (mark.generation != generation_) {
    if (is_unsaved(mark)) {
      Change& previous = image_[mark.position];
      ASSERT(previous.id == id);
      if (!previous.is_encoded()) previous.preserved = std::make_unique<Encoded>(encode(previous));
      ++changed_again_;
    }
    mark = {.generation = generation_, .position = static_cast<uint32_t>(changed_.size())};
    changed_.push_back({.id = id, .overwritten = chunk});
  }
  changed_[mark.position].slots |= slots;
  if (chunk != nullptr) chunk->change = mark;
  return mark;
}

void MapImage::before_overwrite(ChunkId id, Chunk& chunk, SlotMask slots) { record_change(id, &chunk, slots); }

void MapImage::before_change(ChunkId id, SlotMask slots) {
  const auto found = chunks_.find(id);
  Chunk* chunk = found != chunks_.end() ? &found->second : nullptr;
  const ChangeMark mark = record_change(id, chunk, slots);
  changed_[mark.position].overwritten = nullptr;
  auto [remapped, is_new] = remapped_.try_emplace(id);
  remapped.value().change = mark;
  if (is_new && chunk != nullptr) remapped.value().stored_units = chunk->units();
}

void MapImage::before_clone(ChunkId source, ChunkId clone) {
  auto& clones = clones_[source];
  if (clones.empty() || clones.back() != clone) clones.push_back(clone);
}

void MapImage::prefetch_change(const Chunk& chunk) const {
  if (!is_unsaved(chunk.change)) return;
  const std::vector<Change>& changes = chunk.change.generation == generation_ ? changed_ : image_;
  prefetch_object(changes[chunk.change.position]);
}

void MapImage::prefetch_encoding(const Chunk& chunk) const {
  if (active_ && chunk.change.generation + 1 == generation_) prefetch_slots(image_[chunk.change.position]);
}

void MapImage::prefetch_slots(const Change& change) {
  if (change.is_encoded() || change.overwritten == nullptr) return;
  change.overwritten->prefetch_slots(change.slots | change.overwritten->delta_slots);
}

// Uses no index entry, because early encodings come in random order and each would decode an index page.
MapImage::Encoded MapImage::encode(const Change& change) {
  const bool is_remapped = change.overwritten == nullptr;
  if (is_remapped && !chunks_.contains(change.id)) return {.update = {.id = change.id}};
  Chunk& chunk = is_remapped ? chunks_[change.id] : *change.overwritten;
  if (is_remapped || chunk.mapped_slots == 0) {
    chunk.mapped_slots = static_cast<uint8_t>(std::ranges::count_if(chunk.slots, &UnitSlot::mapped));
  }
  // All mapped slots of a new chunk have changed, so it gets no delta.
  const SlotMask slots = change.slots | (has_planted_bug_ ? 0 : chunk.delta_slots);
  const bool as_delta = writes_deltas_ && is_worth_a_delta(chunk, slots);
  chunk.delta_slots = as_delta ? slots : 0;  // If the write fails, abort() has the whole map written.
  return {.update = is_remapped ? MapUpdate::of(change.id, chunk, as_delta)
                                : MapUpdate::without_units(change.id, chunk, as_delta),
          .value = as_delta ? encode_delta(chunk, slots) : encode_chunk(chunk)};
}

void MapImage::take(Change& change, Part& out) {
  auto [update, value] = change.preserved ? std::move(*change.preserved) : encode(change);
  change.preserved.reset();
  change.is_taken = true;
  const auto put = [&out](std::string key, std::optional<std::string> bytes) {
    out.bytes += key.size() + (bytes ? bytes->size() : 0);
    out.records.push_back({std::move(key), std::move(bytes)});
  };
  const std::optional<IndexEntry> stored = chunks_.index().find(change.id);
  if (update.entry && update.entry->has_delta) {
    ASSERT(stored.has_value());
    put(delta_key(change.id), std::move(value));
  } else {
    put(chunk_key(change.id), std::move(value));
    if (stored && stored->has_delta) put(delta_key(change.id), std::nullopt);
  }
  if (change.overwritten != nullptr) {
    ASSERT(stored && update.entry);
    update.entry->units = stored->units;
  } else {
    out.remapped.push_back({.id = change.id, .units = update.added});
    subtract_stored_units(update, remapped_.at(change.id).stored_units);
    out.bytes += count_block_bytes(update.added) + count_block_bytes(update.removed);
  }
  out.updates.push_back(std::move(update));
}

// The chunk, and what was cloned from it, and from that.
void MapImage::take_with_clones(Change& source, Part& out) {
  boost::container::small_vector<Change*, 4> todo{&source};
  while (!todo.empty()) {
    Change& change = *todo.back();
    todo.pop_back();
    if (change.is_taken) continue;  // written before, with its clones
    take(change, out);
    const auto clones = image_clones_.find(change.id);
    if (clones == image_clones_.end()) continue;
    for (const ChunkId clone : clones->second) {
      const auto found = std::ranges::lower_bound(order_, clone, {}, &Position::id);
      ASSERT(found != order_.end() && found->id == clone);
      todo.push_back(&image_[found->in_image]);
    }
  }
}

void MapImage::begin() {
  ASSERT(!active_ && image_.empty() && order_.empty());
  active_ = true;
  ++generation_;
  image_ = std::exchange(changed_, {});
  image_clones_ = std::exchange(clones_, {});
  order_.reserve(image_.size());
  for (uint32_t i = 0; i < image_.size(); ++i) order_.push_back({.id = image_[i].id, .in_image = i});
  std::ranges::sort(order_, {}, &Position::id);
}

// A change leads to its chunk and that to its slots, and none is in the CPU's cache. So each is fetched a step earlier.
void MapImage::prefetch_ahead() const {
  constexpr size_t kStep = 2;
  if (next_ + 3 * kStep >= order_.size()) return;
  const auto ahead = [this](size_t steps) -> const Change& { return image_[order_[next_ + steps * kStep].in_image]; };
  prefetch_object(ahead(3));
  if (const Change& change = ahead(2); change.preserved) {
    prefetch_object(*change.preserved);
  } else if (!change.is_taken && change.overwritten != nullptr) {
    prefetch_object(*change.overwritten);
  }
  if (const Encoded* early = ahead(1).preserved.get(); early != nullptr && early->value) {
    prefetch(std::as_bytes(std::span(*early->value)));
  }
  prefetch_slots(ahead(1));
}

MapImage::Part MapImage::next(size_t bytes) {
  ASSERT(active_);
  Part part;
  constexpr size_t kSmallRecordBytes = 64;
  part.updates.reserve(std::min(order_.size() - next_, bytes / kSmallRecordBytes));
  part.records.reserve(part.updates.capacity());
  for (; part.bytes < bytes && next_ < order_.size(); ++next_) {
    prefetch_ahead();
    take_with_clones(image_[order_[next_].in_image], part);
  }
  return part;
}

void MapImage::stored(Part part) {
  for (Part::Saved& saved : part.remapped) remapped_.at(saved.id).stored_units = std::move(saved.units);
}

void MapImage::end() {
  ASSERT(active_ && next_ == order_.size());
  active_ = false;
  for (const Change& change : image_) {
    if (change.overwritten != nullptr || remapped_.at(change.id).change.generation == generation_) continue;
    remapped_.erase(change.id);
    chunks_.on_saved(change.id);
  }
  remapped_.rehash(0);  // frees the room that a burst of changes took
  drop_image();
}

void MapImage::abort() {
  ASSERT(active_);
  active_ = false;
  for (const Change& change : image_) before_change(change.id, change.is_encoded() ? kAllSlots : change.slots);
  for (auto& [source, clones] : image_clones_) {
    auto& all = clones_[source];
    all.insert(all.end(), clones.begin(), clones.end());
  }
  drop_image();
}

void MapImage::drop_image() {
  image_ = std::vector<Change>();
  order_ = std::vector<Position>();
  image_clones_.clear();
  next_ = changed_again_ = 0;
}

}  // namespace cairn::engine
