#include "node/faults/demotion.h"

#include <gtest/gtest.h>

namespace cairn::node {
namespace {

struct DemotionTest : ::testing::Test {
  void observe(bool faulty, int half_seconds) {
    for (; half_seconds > 0; --half_seconds) {
      now = now + milliseconds(500);
      const bool before = demotion.is_demoted();
      demotion.observe(faulty, now);
      demotions += demotion.is_demoted() && !before ? 1 : 0;
    }
  }

  Demotion demotion;
  Time now;
  int demotions = 0;
};

TEST_F(DemotionTest, IgnoresShortFaults) {
  for (int round = 0; round < 10; ++round) {
    observe(true, 4);
    observe(false, 1);
  }
  EXPECT_EQ(demotions, 0);
}

TEST_F(DemotionTest, AFaultThatComesAndGoesEndsInOneLastingDemotion) {
  for (int round = 0; round < 100; ++round) {
    observe(true, 10);
    observe(false, 30);
  }
  EXPECT_EQ(demotions, 3);
  EXPECT_TRUE(demotion.is_demoted());

  observe(false, 600);
  observe(true, 10);
  observe(false, 12);
  EXPECT_EQ(demotions, 4);
  EXPECT_FALSE(demotion.is_demoted()) << "the earlier faults are forgotten";
}

}  // namespace
}  // namespace cairn::node
