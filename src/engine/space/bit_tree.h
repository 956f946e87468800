// BitTree: a set of numbers below a limit, in which finding the next member takes a few steps at any size.
#pragma once

#include <bit>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/assert.h"

namespace cairn::engine {

class BitTree {
 public:
  // The set begins with all numbers below `size`.
  explicit BitTree(uint32_t size) {
    ASSERT(size > 0);
    do {
      auto& words = levels_.emplace_back((size + 63) / 64, ~uint64_t{0});
      if (size % 64 != 0) words.back() >>= 64 - size % 64;
      size = static_cast<uint32_t>(words.size());
    } while (size > 1);
  }

  bool empty() const { return levels_.back().front() == 0; }

  void set(uint32_t number, bool is_member) {
    for (auto& words : levels_) {
      uint64_t& word = words[number / 64];
      const uint64_t bit = uint64_t{1} << number % 64;
      word = is_member ? word | bit : word & ~bit;
      is_member = word != 0;
      number /= 64;
    }
  }

  // The least member that is not below `from`.
  std::optional<uint32_t> next(uint32_t from) const {
    for (size_t level = 0; level < levels_.size() && from / 64 < levels_[level].size(); ++level) {
      if (const uint64_t rest = levels_[level][from / 64] >> from % 64; rest != 0) {
        return first_below(level, from + static_cast<uint32_t>(std::countr_zero(rest)));
      }
      from = from / 64 + 1;
    }
    return std::nullopt;
  }

 private:
  uint32_t first_below(size_t level, uint32_t bit) const {
    while (level-- > 0) bit = bit * 64 + static_cast<uint32_t>(std::countr_zero(levels_[level][bit]));
    return bit;
  }

  // Invariant: above the first level, a bit is set exactly if its word in the level below is not zero.
  std::vector<std::vector<uint64_t>> levels_;
};

}  // namespace cairn::engine
