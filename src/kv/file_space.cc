#include "kv/file_space.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::kv {
namespace {

void add_disjoint(ExtentSet& set, const DeviceExtents& extents) {
  for (const DeviceExtent& extent : extents) {
    const bool added = set.add(extent);
    ASSERT(added);
  }
}

}  // namespace

uint64_t FileSpace::target_for(uint64_t file_bytes) const {
  // A larger backlog takes several compactions, since writes stall before level 0 grows beyond this.
  const uint64_t level0 = std::clamp(backlog_bytes_, reserve_.compaction_bytes, 4 * reserve_.compaction_bytes);
  const uint64_t compaction = std::min(file_bytes, level0 + file_bytes / 16);
  return round_up_to_units(kept_bytes(SpacePriority::small_file) + reserve_.flush_bytes + compaction);
}

// Between borrowing and returning, so that neither happens for every file.
uint64_t FileSpace::slack_bytes() const { return round_up_to_units(target_bytes() / 8); }

uint64_t FileSpace::shortfall_bytes() const {
  const uint64_t wanted = std::max(target_bytes(), refused_bytes_);
  return free_bytes() >= wanted ? 0 : wanted + slack_bytes() - free_bytes();
}

bool FileSpace::has_surplus() const {
  const uint64_t margin = idle_ ? slack_bytes() + slack_bytes() / 8 + 2 * table_bytes_ : 3 * slack_bytes();
  return free_bytes() > std::max(target_bytes(), refused_bytes_) + margin;
}

bool FileSpace::wants_commit() const { return released_.bytes() > slack_bytes() || has_surplus(); }

bool FileSpace::add(DeviceExtent extent) {
  ASSERT(extent.offset % kExtentUnitBytes == 0);
  ASSERT(extent.length % kExtentUnitBytes == 0);
  return owned_.add(extent) && free_.add(extent);
}

uint64_t FileSpace::kept_bytes(SpacePriority priority) const {
  uint64_t bytes = 0;
  if (priority < SpacePriority::table) bytes += 2 * (table_bytes_ + kExtentUnitBytes);
  if (priority < SpacePriority::small_file) bytes += reserve_.flush_bytes / 4;
  if (priority < SpacePriority::flush) bytes += reserve_.flush_bytes / 8 * 3;
  return round_up_to_units(bytes);
}

std::optional<DeviceExtents> FileSpace::allocate(uint64_t bytes, SpacePriority priority, SpaceEnd end) {
  bytes = round_up_to_units(bytes);
  const uint64_t needed = bytes + kept_bytes(priority);
  refused_bytes_ = free_bytes() < needed ? needed : 0;
  if (refused_bytes_ > 0) return std::nullopt;
  return end == SpaceEnd::low ? free_.take_first(bytes) : free_.take_last(bytes);
}

void FileSpace::release(const DeviceExtents& extents) { add_disjoint(released_, extents); }

void FileSpace::begin_commit() {
  add_disjoint(freeing_, std::exchange(released_, {}).list());
  if (!has_surplus()) return;
  for (const DeviceExtent& extent : free_.take_last(free_bytes() - target_bytes() - slack_bytes())) {
    const bool removed = owned_.remove(extent);
    ASSERT(removed);
    leaving_.push_back(extent);
  }
}

void FileSpace::release_with_commit(const DeviceExtents& extents) { add_disjoint(freeing_, extents); }

void FileSpace::end_commit(uint64_t table_bytes) {
  table_bytes_ = round_up_to_units(table_bytes);
  add_disjoint(free_, std::exchange(freeing_, {}).list());
  returned_.insert(returned_.end(), leaving_.begin(), leaving_.end());
  leaving_.clear();
}

DeviceExtents FileSpace::take_returned() { return std::exchange(returned_, {}); }

}  // namespace cairn::kv
