#include "engine/space/unit_counts.h"

#include <bit>
#include <utility>

#include "base/assert.h"

namespace cairn::engine {

static_assert(std::endian::native == std::endian::little, "the words of a block are stored as they are");

void UnitCounts::set(Unit unit, uint32_t count) {
  ASSERT(unit.value < unit_count_);
  const uint32_t previous = get(unit);
  if (previous == count) return;
  const uint32_t number = unit.value / kBlockUnits;
  if (blocks_[number] == nullptr || count > blocks_[number]->max()) repack(number, count);
  Block& block = *blocks_[number];
  block.set(unit.value % kBlockUnits, count);
  if (previous == 0) {
    ++nonzero_;
    ++block.nonzero;
  } else if (count == 0) {
    --nonzero_;
    if (--block.nonzero == 0) replace(number, nullptr);
  }
}

void UnitCounts::replace(uint32_t number, std::unique_ptr<Block> block) {
  constexpr uint64_t kOverheadBytes = sizeof(Block) + 32;
  if (blocks_[number]) block_bytes_ -= kOverheadBytes + blocks_[number]->words.size() * sizeof(uint64_t);
  if (block) block_bytes_ += kOverheadBytes + block->words.size() * sizeof(uint64_t);
  blocks_[number] = std::move(block);
}

void UnitCounts::repack(uint32_t number, uint32_t largest) {
  const uint32_t bits = std::bit_ceil(static_cast<uint32_t>(std::bit_width(largest)));
  if (blocks_[number] && blocks_[number]->bits == bits) return;
  auto packed = std::make_unique<Block>(bits);
  for_each_in_block(number, [&packed](Unit unit, uint32_t count) {
    packed->set(unit.value % kBlockUnits, count);
    ++packed->nonzero;
  });
  replace(number, std::move(packed));
}

std::string UnitCounts::encode_block(uint32_t number) {
  ASSERT(has_block(number));
  // The OR of all counters is as wide as the largest one.
  uint64_t all = 0;
  for (const uint64_t word : blocks_[number]->words) all |= word;
  for (uint32_t shift = 32; shift >= blocks_[number]->bits; shift /= 2) all |= all >> shift;
  repack(number, static_cast<uint32_t>(all & blocks_[number]->max()));
  const std::vector<uint64_t>& words = blocks_[number]->words;
  return {reinterpret_cast<const char*>(words.data()), words.size() * sizeof(uint64_t)};
}

bool UnitCounts::load_block(uint32_t number, std::string_view bytes) {
  const size_t bits = bytes.size() * 8 / kBlockUnits;
  if (number >= blocks_.size() || has_block(number)) return false;
  if (!std::has_single_bit(bytes.size()) || bits == 0 || bits > 32) return false;
  auto block = std::make_unique<Block>(static_cast<uint32_t>(bits));
  bytes.copy(reinterpret_cast<char*>(block->words.data()), bytes.size());
  for (uint32_t i = unit_count_ - number * kBlockUnits; i < kBlockUnits; ++i) {
    if (block->get(i) != 0) return false;
  }
  const uint64_t lowest_bits = UINT64_MAX / block->max();  // of each counter in a word
  for (uint64_t word : block->words) {
    for (size_t shift = 1; shift < bits; shift *= 2) word |= word >> shift;
    block->nonzero += static_cast<uint32_t>(std::popcount(word & lowest_bits));
  }
  if (block->nonzero == 0) return false;
  nonzero_ += block->nonzero;
  replace(number, std::move(block));
  return true;
}

}  // namespace cairn::engine
