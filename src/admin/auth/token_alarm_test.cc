#include "admin/auth/token_alarm.h"

#include <gtest/gtest.h>

namespace cairn::admin {
namespace {

TEST(TokenAlarm, NamesALastingTokenBeforeItExpires) {
  const auto day = [](int64_t number) { return seconds(number * 24 * 3600).ns; };
  const std::vector<TokenRecord> tokens = {{.principal = {.name = "lasting", .expires_unix_ns = day(90)}},
                                           {.principal = {.name = "brief", .expires_unix_ns = day(1)}}};
  EXPECT_FALSE(token_alarm(tokens, day(75)));
  for (const int64_t now : {day(77), day(91)})
    EXPECT_TRUE(token_alarm(tokens, now).value().what.ends_with(": lasting"));
}

}  // namespace
}  // namespace cairn::admin
