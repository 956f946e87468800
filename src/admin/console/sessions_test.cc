#include "admin/console/sessions.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "admin/console/login_limiter.h"

namespace cairn::admin {
namespace {

class SteppedClock final : public Clock {
 public:
  Time now() const override { return now_; }
  void advance(Duration time) { now_ = now_ + time; }

 private:
  Time now_{};
};

TEST(Sessions, EndOnTimeAndLinksWorkOnce) {
  SteppedClock clock;
  SeededRng rng(1);
  Sessions sessions(clock, rng);
  const auto session = sessions.open({.token = "t"});
  const std::string used = sessions.offer({.token = "t"});
  const std::string late = sessions.offer({.token = "t"});
  EXPECT_EQ(sessions.find(session->id, ""), nullptr);
  EXPECT_FALSE(sessions.redeem(session->id));
  EXPECT_TRUE(sessions.redeem(used));
  EXPECT_FALSE(sessions.redeem(used));
  clock.advance(Sessions::kLinkTime);
  EXPECT_FALSE(sessions.redeem(late));
  EXPECT_EQ(sessions.find(session->id, session->csrf_token), session);
  clock.advance(Sessions::kSessionTime - Sessions::kLinkTime);
  EXPECT_EQ(sessions.find(session->id, session->csrf_token), nullptr);
}

TEST(Sessions, AUserWhoKeepsLoggingInLosesOnlyTheirOwn) {
  SteppedClock clock;
  SeededRng rng(1);
  Sessions sessions(clock, rng);
  const auto administrator = sessions.open({.token = "t"});
  const auto first = sessions.open({.name = "eager"});
  for (size_t i = 0; i < Sessions::kMaxSessions; ++i) sessions.open({.name = "eager"});
  EXPECT_EQ(sessions.find(administrator->id, administrator->csrf_token), administrator);
  EXPECT_EQ(sessions.find(first->id, first->csrf_token), nullptr);
}

TEST(LoginLimiter, AllowsABurstAndThenOneInEachInterval) {
  LoginLimiter limiter;
  Time now{};
  for (int port = 0; port < LoginLimiter::kBurst; ++port) {
    EXPECT_FALSE(limiter.charge("192.0.2.1:1", now));
    limiter.refund("192.0.2.1:1");
    EXPECT_FALSE(limiter.charge(fmt::format("192.0.2.1:{}", port), now));
  }
  EXPECT_EQ(limiter.charge("192.0.2.1:1", now), LoginLimiter::kInterval);
  EXPECT_FALSE(limiter.charge("192.0.2.2:1", now));
  now = now + LoginLimiter::kInterval;
  EXPECT_FALSE(limiter.charge("192.0.2.1:1", now));
  EXPECT_TRUE(limiter.charge("192.0.2.1:1", now));
}

TEST(LoginLimiter, ManyAddressesGainNothing) {
  LoginLimiter limiter;
  size_t allowed = 0;
  for (int host = 0; host < 100; ++host) allowed += limiter.charge(fmt::format("[2001:db8::{}]:1", host), {}) ? 0 : 1;
  EXPECT_EQ(allowed, LoginLimiter::kBurst);
  allowed = 0;
  for (size_t network = 1; network < LoginLimiter::kMaxClients + 100; ++network)
    allowed += limiter.charge(fmt::format("[2001:db8:{:x}::1]:1", network), {}) ? 0 : 1;
  EXPECT_EQ(allowed, LoginLimiter::kMaxClients - 1 + LoginLimiter::kBurst);
}

}  // namespace
}  // namespace cairn::admin
