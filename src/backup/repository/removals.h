// Removals: the sequences that a chain's writer has removed. A remote can lose a tombstone or bring back a manifest,
// so this record decides which backups are live.
#pragma once

#include <cstddef>
#include <cstdint>
#include <tuple>
#include <vector>

namespace cairn::backup::repo {

struct Removals {
  // Bounds the chain's state. A live backup lies between any two ranges.
  static constexpr size_t kMaxRanges = 1024;

  struct Range {
    uint64_t first = 0;
    uint64_t last = 0;

    auto fields(this auto& self) { return std::tie(self.first, self.last); }
  };

  std::vector<Range> ranges{};  // Invariant: ascending, not adjacent, and above `forgotten`.
  uint64_t forgotten = 0;       // up to this sequence, only the tombstones tell

  void add(uint64_t sequence);
  bool contains(uint64_t sequence) const;
  // The ascending sequences up to `last` that are known not to be removed.
  std::vector<uint64_t> others(uint64_t last) const;
  auto fields(this auto& self) { return std::tie(self.ranges, self.forgotten); }
};

}  // namespace cairn::backup::repo
