// Elections by rank. The group ticks every 50 ms of simulated time, and checks the lease at each step.
#include <gtest/gtest.h>

#include "raft/testing/group.h"

namespace cairn::raft {
namespace {

struct RankTest : ::testing::TestWithParam<uint64_t> {
  void start(const std::vector<uint32_t>& ranks) {
    std::vector<MemberId> voters;
    for (uint32_t number = 1; number <= ranks.size() + 1; ++number) voters.emplace_back(number);
    group = std::make_unique<Group>(GetParam(), voters, Group::Options{});
    group->run(seconds(4));
    old = group->leader();
    ASSERT_NE(old, MemberId());
    std::erase(voters, old);
    successors = voters;
    for (size_t i = 0; i < ranks.size(); ++i) group->at(successors[i]).raft->set_rank(ranks[i]);
  }
  MemberId leader_after_crash(Duration limit) {
    group->crash(old);
    group->run(limit);
    EXPECT_EQ(group->failure(), std::nullopt);
    return group->leader();
  }

  std::unique_ptr<Group> group;
  MemberId old;
  std::vector<MemberId> successors;
};
INSTANTIATE_TEST_SUITE_P(Seeds, RankTest, ::testing::Range<uint64_t>(1, 9));

TEST_P(RankTest, TheFirstSuccessorLeadsWhenTheLeaseEnds) {
  start({1, 0});
  EXPECT_EQ(leader_after_crash(milliseconds(1070)), successors[1]);
}

TEST_P(RankTest, TheFirstSuccessorAsksAgainWhileAVoterHonoursTheLease) {
  start({0, 1});
  group->cut(old, successors[0]);
  group->run(milliseconds(300));
  EXPECT_EQ(leader_after_crash(milliseconds(1150)), successors[0]);
}

TEST_P(RankTest, TheSecondLeadsIfTheFirstIsBehind) {
  start({0, 1});
  group->cut(old, successors[0]);
  ASSERT_TRUE(group->propose(old, "a"));
  group->run(milliseconds(10));
  EXPECT_EQ(leader_after_crash(milliseconds(1270)), successors[1]);
}

TEST_P(RankTest, TheSecondLeadsIfTheFirstIsDead) {
  start({0, 1, 2, 3});
  group->crash(successors[0]);
  EXPECT_EQ(leader_after_crash(milliseconds(1270)), successors[1]);
}

TEST_P(RankTest, ReplicasThatDisagreeAboutTheOrderElectALeader) {
  start({0, 0, 0, 0});
  EXPECT_NE(leader_after_crash(seconds(3)), MemberId());
}

TEST_P(RankTest, AFirstSuccessorThatIsCutOffDoesNotDeposeTheLeader) {
  start({0, 1});
  const Term term = group->at(old).raft->term();
  group->cut(old, successors[0]);
  group->run(seconds(4));
  EXPECT_EQ(group->leader(), old);
  EXPECT_EQ(group->at(successors[0]).raft->term(), term);
}

}  // namespace
}  // namespace cairn::raft
