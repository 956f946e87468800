// Which followers get an entry at once, when entries come one at a time.
#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "raft/raft.h"

namespace cairn::raft {
namespace {

class LoneEntry : public ::testing::Test {
 protected:
  using Numbers = std::set<uint32_t>;

  // Member 1 leads, and has measured these latencies of the members 2, 3, ...
  void start(const std::vector<int>& latencies_us) {
    Members members{.voters = {MemberId(1)}, .leaving = {}, .learners = {}};
    for (const int us : latencies_us) {
      members.voters.emplace_back(static_cast<uint32_t>(members.voters.size() + 1));
      latency[members.voters.back().value] = microseconds(us);
    }
    leader.emplace(Raft::Options{.self = MemberId(1), .spare_interval = milliseconds(1)}, rng, Ballot{},
                   Outline(Index(), Term(), members), now);
    now = now + seconds(2);
    leader->tick(now);
    while (!leader->leads()) {
      for (const Request& request : leader->take(now).requests) {
        const auto& vote = std::get<VoteRequest>(request.what);
        leader->on_reply(request.to, vote, {.term = leader->term(), .granted = true}, now);
      }
    }
    for (int i = 0; i < 50; ++i) {
      (void)write();
      pass(milliseconds(20));
    }
  }

  // The members that got an Append.
  Numbers take() {
    Raft::Output output = leader->take(now);
    again_at = output.again_at;
    Numbers receivers;
    for (Request& request : output.requests) {
      auto* append = std::get_if<Append>(&request.what);
      if (append == nullptr) continue;
      receivers.insert(request.to.value);
      ++appends[request.to.value];
      in_flight.emplace(now + latency[request.to.value], Sent{request.to, std::move(*append), now});
    }
    return receivers;
  }
  Numbers write() {
    leader->persisted(leader->propose(4096), leader->term());
    return take();
  }
  void pass(Duration time) {
    for (const Time end = now + time; now < end;) {
      now = now + microseconds(10);
      while (!in_flight.empty() && in_flight.begin()->first <= now) {
        const Sent sent = in_flight.extract(in_flight.begin()).mapped();
        leader->on_reply(sent.to, sent.request, sent.at, {leader->term(), true, sent.request.last()}, now);
        (void)take();
      }
      if (now >= again_at) (void)take();
    }
  }
  Duration wait_for_commit() {
    const Time began = now;
    while (leader->commit() < leader->log().last()) pass(microseconds(10));
    return now - began;
  }
  Numbers write_after_another() {
    (void)write();
    (void)wait_for_commit();
    return write();
  }

  struct Sent {
    MemberId to;
    Append request;
    Time at;
  };
  SeededRng rng{1};
  Time now{};
  Time again_at = Time::never();
  std::optional<Raft> leader;
  std::map<uint32_t, Duration> latency;
  std::map<uint32_t, int> appends;
  std::multimap<Time, Sent> in_flight;
};

TEST_F(LoneEntry, GoesToTheFasterFollowerAndToTheOtherInBatches) {
  start({150, 100});
  appends.clear();
  for (int i = 0; i < 100; ++i) {
    (void)write();
    EXPECT_EQ(wait_for_commit(), microseconds(100));
  }
  EXPECT_EQ(appends[3], 100);
  EXPECT_LE(appends[2], 11);
  pass(microseconds(1150));
  EXPECT_EQ(leader->progress(MemberId(2))->match, leader->log().last());
}

TEST_F(LoneEntry, GoesToTwoOfFourFollowers) {
  start({150, 100, 170, 120});
  EXPECT_EQ(write_after_another(), (Numbers{3, 5}));
}

TEST_F(LoneEntry, GoesToAllAfterAPauseOrWithAnother) {
  start({150, 100});
  EXPECT_EQ(write(), (Numbers{2, 3}));
  EXPECT_EQ(write(), (Numbers{2, 3}));
}

TEST_F(LoneEntry, GoesToAllOnSlowDevices) {
  start({5000, 4000});
  EXPECT_EQ(write_after_another(), (Numbers{2, 3}));
}

TEST_F(LoneEntry, GoesToTheOtherWhenTheFirstIsLate) {
  start({150, 100});
  (void)write();
  (void)wait_for_commit();
  latency[3] = seconds(10);
  EXPECT_EQ(write(), Numbers{3});
  EXPECT_LE(wait_for_commit(), microseconds(2 * 100 + 150));
  // While it stays silent, no later write waits for it.
  for (int i = 0; i < 10; ++i) {
    EXPECT_TRUE(write().contains(2));
    EXPECT_EQ(wait_for_commit(), microseconds(150));
  }
}

TEST_F(LoneEntry, FollowsAChangeOfSpeed) {
  start({150, 100});
  latency[3] = microseconds(190);
  for (int i = 0; i < 20; ++i) {
    (void)write();
    (void)wait_for_commit();
  }
  (void)write();
  EXPECT_EQ(wait_for_commit(), microseconds(150));
}

TEST_F(LoneEntry, IsNotHeldBackFromASuccessor) {
  start({150, 100});
  EXPECT_EQ(write_after_another(), Numbers{3});
  ASSERT_TRUE(leader->transfer(MemberId(2), now));
  EXPECT_EQ(take(), Numbers{2});
}

}  // namespace
}  // namespace cairn::raft
