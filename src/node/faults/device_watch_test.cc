#include "node/faults/device_watch.h"

#include <gtest/gtest.h>

#include "engine/testing/test_loop.h"

namespace cairn::node {
namespace {

struct ReportingDevice final : engine::BlockDevice {
  void submit(engine::IoRequest& /*request*/) override {}
  uint64_t size_bytes() const override { return 0; }
  bool supports_discard() const override { return false; }
  Loop& loop() override { return step_loop; }
  engine::DeviceProgress progress() const override { return reported; }

  engine::test::StepLoop step_loop;
  engine::DeviceProgress reported;
};

// One request never completes.
int seconds_until_hung(int saturated_seconds) {
  ReportingDevice device;
  DeviceWatch watch;
  watch.add({}, device);
  device.reported.oldest = Time{} + seconds(100);
  int passed = 0;
  while (watch.health({}) && passed < 100) {
    const Time now = device.reported.oldest + seconds(++passed);
    if (passed <= saturated_seconds) device.reported.saturated_at = now;
    watch.sample(now);
  }
  return passed;
}

TEST(DeviceWatchTest, ASaturatedDiskHangsWhenNothingCompletesOrARequestIsLost) {
  EXPECT_EQ(seconds_until_hung(0), 10);
  EXPECT_EQ(seconds_until_hung(15), 25);
  EXPECT_EQ(seconds_until_hung(100), 30);
}

}  // namespace
}  // namespace cairn::node
