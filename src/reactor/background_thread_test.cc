#include "reactor/background_thread.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/resource.h>

#include <algorithm>
#include <thread>

namespace cairn {
namespace {

TEST(BackgroundThreadTest, LowersOnlyTheCallerAndNeverRaisesIt) {
  const int policy = sched_getscheduler(0);
  const int priority = getpriority(PRIO_PROCESS, 0);
  if (policy == SCHED_IDLE) GTEST_SKIP() << "the test runs under SCHED_IDLE";
  for (const int before : {priority, 19}) {
    std::thread([before] {
      ASSERT_EQ(setpriority(PRIO_PROCESS, 0, before), 0);
      make_background_thread();
      EXPECT_EQ(sched_getscheduler(0), SCHED_BATCH);
      EXPECT_EQ(getpriority(PRIO_PROCESS, 0), std::max(before, 10));
    }).join();
  }
  EXPECT_EQ(sched_getscheduler(0), policy);
  EXPECT_EQ(getpriority(PRIO_PROCESS, 0), priority);
}

}  // namespace
}  // namespace cairn
