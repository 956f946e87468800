#include "engine/maps/group_directory.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/assert.h"

namespace cairn::engine {
namespace {

constexpr size_t kMaxGroupsPerRange = 512;
constexpr uint64_t kDirectoryNodeBytes = 112;  // with the allocator's overhead

void include_hashes(HashRange& range, HashRange more) {
  range = {std::min(range.first, more.first), std::max(range.last, more.last)};
}

void include_hash_of(HashRange& range, ChunkId id) {
  const uint32_t hash = chunk_hash(id);
  include_hashes(range, {hash, hash});
}

}  // namespace

bool GroupDirectory::Range::may_have(GroupId group, HashRange wanted) const {
  if (wanted.last < hashes.first || hashes.last < wanted.first) return false;
  return has_overflowed || std::ranges::binary_search(counts, group, {}, &Count::group);
}

uint64_t GroupDirectory::memory_bytes() const {
  return ranges_.size() * kDirectoryNodeBytes + allocated_counts_ * sizeof(Count);
}

bool GroupDirectory::add(ChunkId id, GroupId group) {
  Range& range = ranges_.lower_bound(id)->second;
  count(range, {.group = group, .entries = 1});
  include_hash_of(range.hashes, id);
  return ++range.entries == kMaxRangeEntries + 1;
}

void GroupDirectory::append(ChunkId id, GroupId group) {
  auto& [last, range] = *ranges_.lower_bound(id);
  count(range, {.group = group, .entries = 1});
  include_hash_of(range.hashes, id);
  if (++range.entries >= kRangeEntries && id != last) ranges_.emplace(id, std::exchange(range, {}));
}

void GroupDirectory::remove(ChunkId id, GroupId group) {
  const auto at = ranges_.lower_bound(id);
  Range& range = at->second;
  ASSERT(range.entries > 0);
  if (!range.has_overflowed) {
    const auto found = std::ranges::lower_bound(range.counts, group, {}, &Count::group);
    ASSERT(found != range.counts.end() && found->group == group);
    if (--found->entries == 0) range.counts.erase(found);
  }
  if (--range.entries == 0) clear(range);
  if (at != ranges_.begin()) merge_into_next_if_small(std::prev(at));
  merge_into_next_if_small(at);
}

void GroupDirectory::count(Range& range, Count added) {
  if (range.has_overflowed) return;
  const auto at = std::ranges::lower_bound(range.counts, added.group, {}, &Count::group);
  if (at != range.counts.end() && at->group == added.group) {
    at->entries += added.entries;
  } else if (range.counts.size() == kMaxGroupsPerRange) {
    drop_counts(range);
  } else {
    allocated_counts_ -= range.counts.capacity();
    range.counts.insert(at, added);
    allocated_counts_ += range.counts.capacity();
  }
}

void GroupDirectory::drop_counts(Range& range) {
  allocated_counts_ -= std::exchange(range.counts, {}).capacity();
  range.has_overflowed = true;
}

void GroupDirectory::clear(Range& range) { allocated_counts_ -= std::exchange(range, {}).counts.capacity(); }

void GroupDirectory::merge_into_next_if_small(Ranges::iterator range) {
  const auto next = std::next(range);
  if (next == ranges_.end() || range->second.entries + next->second.entries > kRangeEntries) return;
  next->second.entries += range->second.entries;
  include_hashes(next->second.hashes, range->second.hashes);
  if (range->second.has_overflowed) drop_counts(next->second);
  for (const Count one : range->second.counts) count(next->second, one);
  clear(range->second);
  ranges_.erase(range);
}

}  // namespace cairn::engine
