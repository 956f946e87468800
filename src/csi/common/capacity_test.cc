#include "csi/common/capacity.h"

#include <gtest/gtest.h>

#include "base/units.h"

namespace cairn::csi {
namespace {

Result<uint64_t> chosen_bytes(int64_t required, int64_t limit, uint64_t present = 0) {
  v1::CapacityRange range;
  range.set_required_bytes(required);
  range.set_limit_bytes(limit);
  TRY(const Capacity capacity, Capacity::parse(range));
  return capacity.choose(512, present);
}

TEST(Capacity, IsTheSmallestThatFits) {
  EXPECT_EQ(*chosen_bytes(0, 0), kGiB);
  EXPECT_EQ(*chosen_bytes(0, 1500), 1024U);
  EXPECT_EQ(*chosen_bytes(513, 0), 1024U);
  EXPECT_EQ(*chosen_bytes(1, 0, 4096), 4096U);
  EXPECT_EQ(*chosen_bytes(kMaxCapacityBytes, INT64_MAX), kMaxCapacityBytes);
}

TEST(Capacity, NeverExceedsALimit) {
  EXPECT_EQ(chosen_bytes(0, 511).code(), Errc::too_large);
  EXPECT_EQ(chosen_bytes(512, 1024, 4096).code(), Errc::too_large);
  EXPECT_EQ(chosen_bytes(INT64_MAX, 0).code(), Errc::too_large);
  EXPECT_EQ(chosen_bytes(-1, 0).code(), Errc::invalid_argument);
  EXPECT_EQ(chosen_bytes(1024, 512).code(), Errc::invalid_argument);
}

}  // namespace
}  // namespace cairn::csi
