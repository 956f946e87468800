#include "reactor/idle_policy.h"

#include <gtest/gtest.h>

namespace cairn {
namespace {

class IdlePolicyTest : public ::testing::Test {
 protected:
  static constexpr Duration kSoon = microseconds(20);
  static constexpr Duration kLate = milliseconds(5);

  // As a reactor would. True: polling caught the event.
  bool wait(Duration gap) {
    const bool caught = policy.polls_on(gap);
    now = now + gap;
    if (!caught) policy.woke(now);
    return caught;
  }

  struct Caught {
    int commands = 0;
    int completions = 0;
  };
  Caught serve(int requests, Duration host, Duration device, bool preempted = false) {
    Caught caught;
    for (int i = 0; i < requests; ++i) {
      caught.commands += wait(host);
      policy.devices().began();
      policy.idle_ended(host);
      caught.completions += wait(device);
      policy.devices().ended(device);
      policy.idle_ended(device);
      policy.looked_for_preemption(preempted);
    }
    return caught;
  }

  IdlePolicy policy{Mode::automatic, microseconds(30)};
  Time now;
};

TEST_F(IdlePolicyTest, ASlowDiskIsSleptForAndItsQuickHostIsNot) {
  EXPECT_EQ(serve(100, kSoon, kLate).commands, 100);
  policy.devices().began();
  EXPECT_FALSE(policy.polls_on({}));
}

TEST_F(IdlePolicyTest, ARareHostIsSleptForAndItsQuickDiskIsNot) {
  EXPECT_EQ(serve(100, kLate, kSoon).completions, 100);
  EXPECT_FALSE(policy.polls_on({}));
}

TEST_F(IdlePolicyTest, TheThreadsOfALoneRequestAreGivenWay) {
  const Caught caught = serve(100, kSoon, kSoon, true);
  EXPECT_EQ(caught.commands + caught.completions, 200);
  EXPECT_FALSE(policy.gives_way());
  policy.devices().began();
  EXPECT_TRUE(policy.gives_way());
  policy.looked_for_preemption(false);
  EXPECT_FALSE(policy.gives_way());
}

TEST_F(IdlePolicyTest, TheThreadsOfSeveralRequestsGetTheCore) {
  policy.devices().began();
  EXPECT_EQ(serve(100, kSoon, kSoon, true).completions, 1);
}

TEST_F(IdlePolicyTest, WhoKeepsTheCoreThatWasOfferedEndsPollingForDevices) {
  policy.devices().began();
  policy.idle_ended(kSoon);
  policy.polled(kLate);
  policy.looked_for_preemption(true);
  EXPECT_FALSE(policy.polls_on({}));
}

TEST_F(IdlePolicyTest, WhoTakesTheCoreBetweenRequestsEndsAllPolling) {
  policy.polled(kLate);
  serve(1, kSoon, kSoon, true);
  const Caught caught = serve(5, kSoon, kSoon);
  EXPECT_EQ(caught.commands + caught.completions, 0);
  EXPECT_GT(serve(100, kSoon, kSoon).commands, 80);
}

TEST_F(IdlePolicyTest, AHostOnTheSameCoreIsMostlySleptFor) {
  constexpr int kRequests = 200;
  Duration in_vain;
  for (int i = 0; i < kRequests; ++i) {
    // It gets to run when the polling is over.
    const Duration polled = policy.for_peers().budget();
    in_vain = in_vain + polled;
    serve(1, polled + kSoon, kSoon, true);
  }
  EXPECT_LT(in_vain / kRequests, policy.for_peers().wake_cost());
}

TEST_F(IdlePolicyTest, WithoutDevicesEveryPreemptionCounts) {
  serve(1, kSoon, kSoon);
  policy.looked_for_preemption(true);
  EXPECT_FALSE(policy.polls_on({}));
}

TEST_F(IdlePolicyTest, SocketsStayArmedWhileDevicesAreSleptFor) {
  serve(10, kSoon, kSoon);
  EXPECT_TRUE(policy.stays_awake(now));
  serve(1, kSoon, kLate);
  EXPECT_FALSE(policy.stays_awake(now + kSoon));
  EXPECT_TRUE(policy.stays_awake(now + kLate));
}

TEST_F(IdlePolicyTest, PinnedModesLearnNothing) {
  policy.set_mode(Mode::performance);
  const Caught all = serve(1'000, kLate, kLate, true);
  EXPECT_EQ(all.commands + all.completions, 2'000);
  policy.set_mode(Mode::economy);
  const Caught none = serve(1'000, kSoon, kSoon);
  EXPECT_EQ(none.commands + none.completions, 0);
}

}  // namespace
}  // namespace cairn
