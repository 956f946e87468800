#include "engine/space/fragmentation.h"

#include <algorithm>
#include <boost/container/small_vector.hpp>

#include "base/assert.h"

namespace cairn::engine {
namespace {

// A chunk that doesn't fit is reported again by a later read or write.
constexpr size_t kMaxQueuedChunks = 4096;
// Passing over a MiB takes a hard disk about as long as a seek.
constexpr uint32_t kUnitsPerSeek = 16;

using UnitList = boost::container::small_vector<Unit, size_t{2} * kUnitsPerChunk>;

UnitList own_units(const Chunk& chunk, SlotMask slots) {
  UnitList units;
  for (uint32_t slot = 0; slot < chunk.slots.size(); ++slot) {
    if ((slots >> slot & 1) != 0 && chunk.slots[slot].mapped()) units.push_back(chunk.slots[slot].unit);
  }
  return units;
}

uint32_t count_seeks(const UnitList& units) {
  uint32_t seeks = 0;
  for (size_t i = 0; i < units.size(); ++i) {
    if (i == 0 || units[i] < units[i - 1] || units[i].value - units[i - 1].value > kUnitsPerSeek) ++seeks;
  }
  return seeks;
}

}  // namespace

uint32_t seeks_in_disk_order(const Chunk& chunk, SlotMask slots) {
  UnitList units = own_units(chunk, slots);
  for (const Inherited& one : chunk.slots.inherited()) {
    if ((slots >> one.slot & 1) != 0) units.push_back(one.unit);
  }
  std::ranges::sort(units);
  return count_seeks(units);
}

uint32_t seeks_in_chunk_order(const Chunk& chunk) {
  return count_seeks(own_units(chunk, kAllSlots)) + static_cast<uint32_t>(chunk.slots.inherited().size());
}

void FragmentedChunks::add_above(ChunkId id, const Chunk& chunk, uint32_t seeks) {
  if (seeks_in_disk_order(chunk) > seeks) add(id);
}

void FragmentedChunks::add(ChunkId id) {
  if (id == watched_ || queue_.size() == kMaxQueuedChunks) return;
  queue_.insert(id);
  added_.set();
}

void FragmentedChunks::add_neighbor(ChunkId id) {
  if (std::equal(id.bytes.begin(), id.bytes.end() - sizeof(uint32_t), last_.bytes.begin())) add(id);
}

Task<Result<ChunkId>> FragmentedChunks::watch_next(CancelToken token) {
  ASSERT(watched_.is_zero());
  while (queue_.empty()) {
    added_.reset();
    CO_TRY(co_await added_.wait(token));
  }
  const auto next = queue_.upper_bound(last_);
  last_ = watched_ = queue_.extract(next != queue_.end() ? next : queue_.begin()).value();
  changed_pages_.fill(0);
  co_return watched_;
}

void FragmentedChunks::note_changed_pages(const Record& record) {
  if (record.kind != EntryKind::chunk_write && record.kind != EntryKind::chunk_scatter) {
    changed_pages_.fill(UINT16_MAX);
    return;
  }
  for (uint32_t i = 0; i < record.page_crcs.size(); ++i) {
    const uint32_t page = record.chunk_page(i);
    changed_pages_[page / kPagesPerUnit] |= static_cast<uint16_t>(1U << page % kPagesPerUnit);
  }
}

bool FragmentedChunks::try_spend_copy() {
  if (copy_budget() == 0) return false;
  redirected_ -= kRedirectsPerCopy;
  return true;
}

}  // namespace cairn::engine
