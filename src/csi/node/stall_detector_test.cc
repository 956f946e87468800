#include "csi/node/stall_detector.h"

#include <fmt/core.h>
#include <gtest/gtest.h>

namespace cairn::csi {
namespace {

TEST(StallDetector, NeedsWaitingIoWithoutProgressInOneDirection) {
  StallDetector detector;
  Time now;
  const auto stalled_after = [&](Duration time, int read, int written, int discarded, const char* in_flight) {
    DiskActivity activity;
    activity.add(fmt::format("   9 0   {} 4   9 0 {} 4 1 8 8 9 0 {} 4 0 0", read, written, discarded), in_flight);
    activity.add("", "");
    now = now + time;
    return detector.is_stalled("/dev/nvme0n1", activity, now);
  };
  const Duration minute = seconds(60);
  EXPECT_FALSE(stalled_after(minute, 0, 0, 0, "  0   0"));
  EXPECT_FALSE(stalled_after(minute, 0, 0, 0, "  0   1"));
  EXPECT_FALSE(stalled_after(seconds(20), 0, 0, 0, "  0   1"));
  EXPECT_TRUE(stalled_after(seconds(20), 8, 0, 0, "  0   2"));
  EXPECT_FALSE(stalled_after(minute, 8, 8, 0, "  0   2"));
  EXPECT_FALSE(stalled_after(minute, 8, 8, 8, "  1   2"));
  EXPECT_TRUE(stalled_after(minute, 8, 16, 8, "  1   0"));
  EXPECT_FALSE(stalled_after(minute, 8, 16, 8, "  0   0"));
}

}  // namespace
}  // namespace cairn::csi
