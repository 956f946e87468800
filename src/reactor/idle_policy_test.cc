#include "reactor/idle_policy.h"

#include <gtest/gtest.h>

namespace cairn {
namespace {

class IdlePolicyTest : public ::testing::Test {
 protected:
  static constexpr Duration kSoon = microseconds(20);
  static constexpr Duration kLate = milliseconds(5);
  static constexpr int kOften = 10;

  // As a reactor would. True: polling caught the event.
  bool wait(Duration gap) {
    const bool caught = policy.polls_on(gap);
    now = now + gap + (caught ? Duration{} : waking);
    if (!caught) policy.woke(now);
    policy.polled({});
    return caught;
  }

  struct Caught {
    int commands = 0;
    int completions = 0;
  };
  Caught serve(int requests, Duration host, Duration device, int preempted = 0) {
    Caught caught;
    for (int i = 0; i < requests; ++i) {
      Time before = now;
      caught.commands += wait(host);
      policy.devices().began();
      policy.idle_ended(now - before);
      before = now;
      caught.completions += wait(device);
      policy.devices().ended(device);
      policy.idle_ended(now - before);
      policy.looked_for_preemption(preempted);
    }
    return caught;
  }

  IdlePolicy policy{Mode::automatic, microseconds(30)};
  Time now;
  Duration waking;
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
  const Caught caught = serve(100, kSoon, kSoon, kOften);
  EXPECT_EQ(caught.commands + caught.completions, 200);
  EXPECT_FALSE(policy.gives_way());
  policy.devices().began();
  EXPECT_TRUE(policy.gives_way());
  policy.looked_for_preemption(0);
  EXPECT_FALSE(policy.gives_way());
}

TEST_F(IdlePolicyTest, TheThreadsOfSeveralRequestsGetTheCore) {
  policy.devices().began();
  EXPECT_EQ(serve(100, kSoon, kSoon, kOften).completions, 1);
}

TEST_F(IdlePolicyTest, WhoKeepsTheCoreThatWasOfferedEndsPollingForDevices) {
  policy.devices().began();
  policy.idle_ended(kSoon);
  policy.polled(kLate);
  policy.looked_for_preemption(1);
  EXPECT_FALSE(policy.polls_on({}));
}

TEST_F(IdlePolicyTest, WhoTakesTheCoreBetweenRequestsEndsAllPolling) {
  policy.polled(kLate);
  serve(1, kSoon, kSoon, kOften);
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
    serve(1, polled + kSoon, kSoon, kOften);
  }
  EXPECT_LT(in_vain / kRequests, policy.for_peers().wake_cost());
}

TEST_F(IdlePolicyTest, WithoutDevicesPreemptionsCountIfTheyAreManyOrLong) {
  policy.looked_for_preemption(1);
  EXPECT_TRUE(policy.polls_on({}));
  policy.looked_for_preemption(kOften);
  EXPECT_FALSE(policy.polls_on({}));
  policy.set_mode(Mode::automatic);
  policy.worked(kLate);
  policy.looked_for_preemption(1);
  EXPECT_FALSE(policy.polls_on({}));
}

// A virtual machine on a busy host.
TEST_F(IdlePolicyTest, WhereWakingTakesLongQuickEventsAreFoundOutAllTheSame) {
  serve(100, kLate, kLate);
  waking = kLate;
  serve(20, kSoon, kSoon);
  const Caught caught = serve(100, kSoon, kSoon);
  EXPECT_EQ(caught.commands + caught.completions, 200);
}

TEST_F(IdlePolicyTest, SocketsStayArmedWhileDevicesAreSleptFor) {
  serve(10, kSoon, kSoon);
  EXPECT_TRUE(policy.stays_awake(now));
  serve(1, kSoon, kLate);
  EXPECT_FALSE(policy.stays_awake(now + kSoon));
  EXPECT_TRUE(policy.stays_awake(now + kLate));
}

TEST_F(IdlePolicyTest, SocketsStayArmedWhilePeersAreSleptForNowAndThen) {
  serve(10, kSoon, kSoon);
  policy.woke(now);
  EXPECT_FALSE(policy.stays_awake(now + kSoon));
  EXPECT_TRUE(policy.stays_awake(now + kLate));
}

TEST_F(IdlePolicyTest, PinnedModesLearnNothing) {
  policy.set_mode(Mode::performance);
  const Caught all = serve(1'000, kLate, kLate, kOften);
  EXPECT_EQ(all.commands + all.completions, 2'000);
  policy.set_mode(Mode::economy);
  const Caught none = serve(1'000, kSoon, kSoon);
  EXPECT_EQ(none.commands + none.completions, 0);
}

}  // namespace
}  // namespace cairn
