#include "kv/extent_set.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::kv {

uint64_t total_bytes(std::span<const DeviceExtent> extents) {
  uint64_t bytes = 0;
  for (const DeviceExtent& extent : extents) bytes += extent.length;
  return bytes;
}

DeviceExtents ExtentSet::list() const {
  DeviceExtents extents;
  extents.reserve(ends_.size());
  for (const auto& [offset, end] : ends_) extents.push_back({offset, end - offset});
  return extents;
}

bool ExtentSet::add(DeviceExtent extent) {
  ASSERT(extent.length > 0);
  const auto next = ends_.lower_bound(extent.offset);
  const auto previous = next == ends_.begin() ? ends_.end() : std::prev(next);
  if (next != ends_.end() && next->first < extent.end()) return false;
  if (previous != ends_.end() && previous->second > extent.offset) return false;
  uint64_t end = extent.end();
  if (next != ends_.end() && next->first == end) {
    end = next->second;
    ends_.erase(next);
  }
  if (previous != ends_.end() && previous->second == extent.offset) {
    previous->second = end;
  } else {
    ends_.emplace(extent.offset, end);
  }
  bytes_ += extent.length;
  return true;
}

bool ExtentSet::remove(DeviceExtent extent) {
  ASSERT(extent.length > 0);
  auto around = ends_.upper_bound(extent.offset);
  if (around == ends_.begin()) return false;
  --around;
  const uint64_t end = around->second;
  if (end < extent.end()) return false;
  if (around->first == extent.offset) {
    ends_.erase(around);
  } else {
    around->second = extent.offset;
  }
  if (extent.end() < end) ends_.emplace(extent.end(), end);
  bytes_ -= extent.length;
  return true;
}

DeviceExtents ExtentSet::take_first(uint64_t bytes) {
  ASSERT(bytes <= bytes_);
  DeviceExtents taken;
  for (; bytes > 0; bytes -= taken.back().length) {
    const auto [offset, end] = *ends_.begin();
    taken.push_back({offset, std::min(bytes, end - offset)});
    const bool removed = remove(taken.back());
    ASSERT(removed);
  }
  return taken;
}

DeviceExtents ExtentSet::take_last(uint64_t bytes) {
  ASSERT(bytes <= bytes_);
  DeviceExtents taken;
  for (; bytes > 0; bytes -= taken.back().length) {
    const auto [offset, end] = *ends_.rbegin();
    const uint64_t length = std::min(bytes, end - offset);
    taken.push_back({end - length, length});
    const bool removed = remove(taken.back());
    ASSERT(removed);
  }
  return taken;
}

}  // namespace cairn::kv
