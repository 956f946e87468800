#include "cluster/clock/quorum_clock.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

namespace cairn::cluster {
namespace {

constexpr Duration kOneHour = seconds(3600);
constexpr Duration kThreeYears = kOneHour * 24 * 365 * 3;

class QuorumClockTest : public ::testing::Test, public WallClock, public Clock {
 public:
  using Boot = QuorumClock::Boot;
  int64_t unix_ns() const override { return truth + error.ns; }
  Time now() const override { return uptime; }

  void start(uint8_t nodes) {
    map.nodes.resize(nodes);
    for (uint8_t number = 0; number < nodes; ++number) map.nodes[number].id = Id128{{number}};
    clock = std::make_unique<QuorumClock>(*this, *this);
    clock->update(map);
  }
  // `peers`: the errors of the nodes that respond.
  void pass(Duration time, const std::vector<Duration>& peers = {}) {
    truth += time.ns;
    uptime = uptime + time;
    for (size_t i = 0; i < peers.size(); ++i) clock->note_peer(map, map.nodes[i + 1].id, truth + peers[i].ns);
    clock->update(map);
  }
  void restart(Boot boot, Duration downtime, Duration new_error) {
    const QuorumClock::State state = clock->state();
    truth += downtime.ns;
    uptime = boot == Boot::same ? uptime + downtime : Time{};
    error = new_error;
    clock = std::make_unique<QuorumClock>(*this, *this);
    clock->restore(state, boot);
    clock->update(map);
  }
  bool is_exact() const {
    return clock->earliest_unix_ns() == truth && clock->unix_ns() == truth && clock->latest_unix_ns() == truth;
  }
  bool is_safe() const { return clock->earliest_unix_ns() <= truth && clock->latest_unix_ns() >= truth; }

  int64_t truth = 1'800'000'000'000'000'000;
  Duration error{};
  Time uptime{};
  control::ClusterMap map;
  std::unique_ptr<QuorumClock> clock;
};

TEST_F(QuorumClockTest, OneWrongClockIsOutvoted) {
  for (const Duration wrong : {kThreeYears, kThreeYears * -1}) {
    error = {};
    start(3);
    pass(seconds(1), {wrong, {}});
    EXPECT_TRUE(is_exact());
    error = wrong;
    EXPECT_TRUE(is_exact()) << "before anybody has noticed";
    pass(seconds(1), {{}, {}});
    EXPECT_TRUE(is_exact());
    pass(kOneHour, {Duration()});
    EXPECT_TRUE(is_safe()) << "with the third node down";
    EXPECT_EQ(clock->latest_unix_ns(), truth);
  }
}

TEST_F(QuorumClockTest, ANodeThatStartsWrongExpiresNothingByItself) {
  for (const Duration wrong : {kThreeYears, kThreeYears * -1}) {
    error = wrong;
    start(3);
    EXPECT_EQ(clock->earliest_unix_ns(), 0);
    pass(seconds(1), {Duration()});
    EXPECT_TRUE(is_safe());
    pass(seconds(1), {{}, {}});
    EXPECT_TRUE(is_exact());
  }
}

TEST_F(QuorumClockTest, ADisagreementLastsUntilAThirdClockDecides) {
  for (const Duration own : {Duration(), kThreeYears}) {
    error = own;
    start(3);
    pass(seconds(1), {kThreeYears - own});
    EXPECT_EQ(clock->disagreement(), kThreeYears);
    pass(seconds(1), {kThreeYears - own, {}});
    EXPECT_EQ(clock->disagreement(), Duration());
  }
}

TEST_F(QuorumClockTest, ExpiryStopsWithoutAQuorum) {
  start(5);
  pass(seconds(1), {{}, {}});
  EXPECT_TRUE(is_exact());
  pass(kOneHour, {Duration()});
  EXPECT_LT(clock->earliest_unix_ns(), truth - kOneHour.ns / 2);
}

TEST_F(QuorumClockTest, AJumpOfBothClocksExpiresNothing) {
  for (const bool alone : {true, false}) {
    error = {};
    start(alone ? 1 : 3);
    pass(seconds(1), std::vector<Duration>(alone ? 0 : 2));
    error = kThreeYears;
    uptime = uptime + kThreeYears;
    pass(seconds(10));
    EXPECT_TRUE(is_safe());
  }
}

TEST_F(QuorumClockTest, ASingleNodeSuspendsExpiryUntilItsClockReturnsOrIsAccepted) {
  start(1);
  for (const Duration wrong : {kThreeYears, kOneHour * -1}) {
    error = wrong;
    EXPECT_TRUE(is_safe()) << "before it has noticed";
    pass(kOneHour);
    EXPECT_EQ(clock->jump(), wrong);
    EXPECT_TRUE(is_safe());
    error = {};
    pass(seconds(1));
    EXPECT_FALSE(clock->jump());
    EXPECT_TRUE(is_exact());
  }
  truth += kOneHour.ns;
  pass(seconds(1));
  EXPECT_FALSE(is_exact());
  clock->accept_jump();
  EXPECT_TRUE(is_exact());
}

TEST_F(QuorumClockTest, DriftIsFollowedAndQuickStepsAddUp) {
  start(1);
  for (const Duration interval : {kOneHour, seconds(1)}) {
    for (int i = 0; i < 100; ++i) {
      error = error + seconds(1);
      pass(interval);
    }
    EXPECT_EQ(clock->jump().has_value(), interval == seconds(1));
  }
}

TEST_F(QuorumClockTest, ARestartHidesNoJump) {
  start(1);
  restart(Boot::same, kThreeYears, {});
  EXPECT_TRUE(is_exact());
  restart(Boot::other, kOneHour, {});
  EXPECT_TRUE(is_exact());
  restart(Boot::other, kOneHour, kThreeYears);
  EXPECT_TRUE(clock->jump() && is_safe());
  restart(Boot::same, seconds(1), {});
  EXPECT_TRUE(is_exact()) << "the hour of downtime is still allowed for";
  restart(Boot::same, seconds(1), kOneHour);
  EXPECT_TRUE(clock->jump() && is_safe());
  restart(Boot::other, seconds(1), kOneHour);
  EXPECT_TRUE(clock->jump() && is_safe());
}

}  // namespace
}  // namespace cairn::cluster
