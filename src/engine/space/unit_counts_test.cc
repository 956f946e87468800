#include "engine/space/unit_counts.h"

#include <gtest/gtest.h>

namespace cairn::engine {
namespace {

TEST(UnitCountsTest, ABlockIsAsWideAsItsLargestCounter) {
  UnitCounts counts(2000);
  const uint64_t empty = counts.memory_bytes();
  counts.set(Unit(1998), 1);
  for (const auto& [count, bits] :
       {std::pair(1U, 1U), {2, 2}, {8, 4}, {255, 8}, {256, 16}, {UINT32_MAX, 32}, {4, 4}, {1, 1}}) {
    counts.set(Unit(1999), count);
    const std::string bytes = counts.encode_block(1);
    EXPECT_EQ(bytes.size(), bits * UnitCounts::kBlockUnits / 8);
    UnitCounts loaded(2000);
    ASSERT_TRUE(loaded.load_block(1, bytes));
    EXPECT_EQ(loaded.get(Unit(1998)), 1U);
    EXPECT_EQ(loaded.get(Unit(1999)), count);
    EXPECT_EQ(loaded.nonzero(), 2U);
    EXPECT_FALSE(UnitCounts(1999).load_block(1, bytes));
    EXPECT_FALSE(UnitCounts(2000).load_block(2, bytes));
    EXPECT_FALSE(UnitCounts(2000).load_block(1, bytes.substr(1)));
  }
  counts.set(Unit(1998), 0);
  counts.set(Unit(1999), 0);
  EXPECT_EQ(counts.memory_bytes(), empty);
}

}  // namespace
}  // namespace cairn::engine
