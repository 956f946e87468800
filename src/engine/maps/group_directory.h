// GroupDirectory: which groups have entries in each range of the chunk index, so that listing a group skips the other
// ranges. It is derived from the index and never stored.
//
// Invariants: a range is keyed by its last id and begins after the previous key; the last key is kMaxChunkId. The
// counts are exact, by the group that an entry names.
#pragma once

#include <array>
#include <bit>
#include <cstdint>
#include <map>
#include <vector>

#include "engine/placement_hash.h"
#include "engine/types.h"

namespace cairn::engine {

inline constexpr auto kMaxChunkId = std::bit_cast<ChunkId>(std::array<uint64_t, 2>{UINT64_MAX, UINT64_MAX});

class GroupDirectory {
 public:
  static constexpr uint32_t kRangeEntries = 2048;
  static constexpr uint32_t kMaxRangeEntries = 2 * kRangeEntries;

  struct Count {
    GroupId group{};
    uint32_t entries = 0;
  };
  struct Range {
    uint32_t entries = 0;
    bool has_overflowed = false;  // It has too many groups to count, so it may have any.
    std::vector<Count> counts;    // ascending by group; none is zero
    // It contains the hashes of all entries, and does not shrink when one is removed.
    HashRange hashes{.first = UINT32_MAX, .last = 0};

    bool may_have(GroupId group, HashRange wanted) const;
  };
  using Ranges = std::map<ChunkId, Range>;

  GroupDirectory() { ranges_[kMaxChunkId] = Range(); }

  const Ranges& ranges() const { return ranges_; }
  uint64_t memory_bytes() const;

  // Returns true if this takes the range beyond kMaxRangeEntries. To divide it, clear it and append its entries.
  [[nodiscard]] bool add(ChunkId id, GroupId group);
  void remove(ChunkId id, GroupId group);
  // Adds an id that follows all others of its range, and ends the range there if it is large enough.
  void append(ChunkId id, GroupId group);
  void clear_range_of(ChunkId id) { clear(ranges_.lower_bound(id)->second); }

 private:
  void count(Range& range, Count added);
  void drop_counts(Range& range);
  void clear(Range& range);
  void merge_into_next_if_small(Ranges::iterator range);

  Ranges ranges_;
  uint64_t allocated_counts_ = 0;
};

}  // namespace cairn::engine
