// UnitCounts: a counter for each unit of a shard. The counters of a block of 1,024 units have 1, 2, 4, 8, 16 or 32 bits
// each, as the largest one needs, and a block of zeroes takes no memory.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "engine/geometry.h"

namespace cairn::engine {

class UnitCounts {
 public:
  static constexpr uint32_t kBlockUnits = 1024;

  explicit UnitCounts(uint32_t unit_count)
      : unit_count_(unit_count), blocks_((uint64_t{unit_count} + kBlockUnits - 1) / kBlockUnits) {}

  uint32_t get(Unit unit) const {
    const Block* block = blocks_[unit.value / kBlockUnits].get();
    return block != nullptr ? block->get(unit.value % kBlockUnits) : 0;
  }
  void set(Unit unit, uint32_t count);
  uint64_t nonzero() const { return nonzero_; }
  uint32_t unit_count() const { return unit_count_; }
  uint64_t memory_bytes() const { return blocks_.size() * sizeof(void*) + block_bytes_; }

  uint32_t block_count() const { return static_cast<uint32_t>(blocks_.size()); }
  bool has_block(uint32_t number) const { return number < blocks_.size() && blocks_[number] != nullptr; }
  // Calls `visit(unit, count)` for each of the block's counters that is not zero.
  void for_each_in_block(uint32_t number, auto visit) const {
    const Block* block = blocks_[number].get();
    for (uint32_t i = 0; block != nullptr && i < kBlockUnits; ++i) {
      if (const uint32_t count = block->get(i); count > 0) visit(Unit(number * kBlockUnits + i), count);
    }
  }
  // Narrows the block, which exists, as far as its counters allow, and returns them.
  std::string encode_block(uint32_t number);
  // Returns false if the bytes are malformed, or count units that don't exist.
  [[nodiscard]] bool load_block(uint32_t number, std::string_view bytes);

 private:
  struct Block {
    explicit Block(uint32_t its_bits) : bits(its_bits), words(kBlockUnits * its_bits / 64) {}

    uint64_t max() const { return (uint64_t{1} << bits) - 1; }
    uint32_t get(uint32_t i) const { return static_cast<uint32_t>(words[i * bits / 64] >> (i * bits % 64) & max()); }
    void set(uint32_t i, uint32_t count) { words[i * bits / 64] ^= uint64_t{get(i) ^ count} << (i * bits % 64); }

    uint32_t bits;
    uint32_t nonzero = 0;
    std::vector<uint64_t> words;
  };

  void replace(uint32_t number, std::unique_ptr<Block> block);
  void repack(uint32_t number, uint32_t largest);

  uint32_t unit_count_;
  std::vector<std::unique_ptr<Block>> blocks_;
  uint64_t nonzero_ = 0;
  uint64_t block_bytes_ = 0;
};

}  // namespace cairn::engine
