#include "client_keys/key_alarms.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace cairn::client_keys {
namespace {

std::string alarm_on_day(int64_t day, int64_t valid_days) {
  constexpr int64_t kDayNs = 86'400'000'000'000;
  const auto alarms = key_alarms({KeyRecord{.name = "k", .expires_unix_ns = valid_days * kDayNs}}, day * kDayNs, 0);
  return alarms.empty() ? "" : alarms.front().code;
}

TEST(KeyAlarms, WarnTwoWeeksOrAQuarterOfTheLifetimeAhead) {
  EXPECT_EQ(alarm_on_day(75, 90), "");
  EXPECT_EQ(alarm_on_day(76, 90), "client_key_expiring");
  EXPECT_EQ(alarm_on_day(90, 90), "client_key_expired");
  EXPECT_EQ(alarm_on_day(2, 4), "");
  EXPECT_EQ(alarm_on_day(3, 4), "client_key_expiring");
  EXPECT_EQ(alarm_on_day(1000, 0), "");
}

TEST(KeyAlarms, ManySuspendedKeysMakeOneWarning) {
  const auto alarms = key_alarms(std::vector<KeyRecord>(7, KeyRecord{.name = "k", .volumes = {Resource()}}), 0, 1);
  ASSERT_EQ(alarms.size(), 1U);
  EXPECT_EQ(alarms.front().code, "client_key_suspended");
  EXPECT_THAT(alarms.front().what, ::testing::EndsWith(": k, k, k, k, k and 2 more"));
  EXPECT_FALSE(alarms.front().unhealthy);
}

}  // namespace
}  // namespace cairn::client_keys
