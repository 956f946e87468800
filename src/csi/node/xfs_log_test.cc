#include "csi/node/xfs_log.h"

#include <gtest/gtest.h>

namespace cairn::csi {
namespace {

TEST(XfsLog, IsStalledOnlyWhileItIsNearlyFullAndItsTailStays) {
  StallDetector detector;
  Time now;
  const auto stalled = [&](const char* head, const char* tail) {
    now = now + seconds(60);
    return detector.is_stalled("/dev/nvme0n1", xfs_log_activity(head, tail, 64 << 20), now);
  };
  for (int i = 0; i < 2; ++i) EXPECT_FALSE(stalled("3:16", "2:131000"));
  EXPECT_FALSE(stalled("2:129016", "2:2992"));
  EXPECT_TRUE(stalled("3:984", "2:2992"));
  EXPECT_FALSE(stalled("3:984", "2:3000"));
  // The tail is read after the head, and may have passed it.
  for (int i = 0; i < 2; ++i) EXPECT_FALSE(stalled("3:984", "3:992"));
  for (int i = 0; i < 2; ++i) EXPECT_FALSE(stalled("3:984", ""));
}

}  // namespace
}  // namespace cairn::csi
