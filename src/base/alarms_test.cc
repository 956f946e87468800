#include "base/alarms.h"

#include <gtest/gtest.h>

namespace cairn {
namespace {

TEST(HealthCodes, DecideWhetherAnAlarmIsAWarning) {
  EXPECT_FALSE(Alarm{.code = health_code::kDeviceHot}.unhealthy);
  EXPECT_TRUE(Alarm{.code = health_code::kObjectsLost}.unhealthy);
  EXPECT_TRUE(Alarm{.code = health_code::kIndexMemory}.unhealthy);
  EXPECT_TRUE(Alarm{.code = "of_a_later_release"}.unhealthy);
}

TEST(HealthCodes, TellLostDataFromCorruptCopies) {
  EXPECT_TRUE(health_code::means_lost_data("files_lost"));
  EXPECT_FALSE(health_code::means_lost_data("corruption"));
  EXPECT_FALSE(health_code::means_lost_data("of_a_later_release"));
}

}  // namespace
}  // namespace cairn
