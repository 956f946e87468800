// Quiet groups: what they cost while they are idle, and that they fail over as others do.
#include "scenarios/cluster/cluster_test_base.h"

namespace cairn::scenarios {
namespace {

struct QuietTest : ClusterTestBase {
  explicit QuietTest(const ClusterWorld::Shape& shape = {}) : ClusterTestBase(shape) {}

  bool all_are_quiet() const {
    for (uint32_t number = 0; number < world.shape.groups; ++number) {
      const engine::GroupId group(number);
      const ClusterMachine* leader = world.leader_of(group);
      if (leader == nullptr || !leader->log(group)->raft().is_quiet()) return false;
    }
    return true;
  }
  bool goes_quiet() {
    return world.wait_until([this] { return all_are_quiet(); }, seconds(40));
  }
  uint64_t count(const char* counter) {
    uint64_t sum = 0;
    for (const auto& one : world.machines) sum += one->registry().counter(counter, "").value();
    return sum;
  }
  // Without any request.
  Duration time_to_next_leader(const std::function<void(ClusterMachine&)>& fault) {
    const Time began = world.sim.now();
    const raft::Term term = leader().log(kGroup)->raft().term();
    fault(leader());
    const auto has_new_leader = [&] {
      return world.leader_of(kGroup) != nullptr && leader().log(kGroup)->raft().term() > term;
    };
    EXPECT_TRUE(world.wait_until(has_new_leader, seconds(10))) << world.describe();
    return world.sim.now() - began;
  }
};

struct IdleCostTest : QuietTest, ::testing::WithParamInterface<uint32_t> {
  IdleCostTest() : QuietTest({.groups = GetParam()}) {}

  // That a node sends in a second.
  double requests() {
    const uint64_t before = count("srpc_client_calls_total") - local_calls();
    world.sim.run_for(seconds(20));
    return static_cast<double>(count("srpc_client_calls_total") - local_calls() - before) / 20 / 3;
  }
  // Of the object store, which polls its queues in the groups that its reactor leads.
  uint64_t local_calls() {
    uint64_t sum = 0;
    for (const auto& one : world.machines) {
      sum += one->registry().counter("srpc_server_calls_total", "", "method=\"kv_scan\"").value();
    }
    return sum;
  }
};

TEST_P(IdleCostTest, DoesNotDependOnTheNumberOfGroups) {
  world.sim.run_for(seconds(30));
  ASSERT_TRUE(goes_quiet()) << world.describe();
  const uint64_t heartbeats = count("raft_heartbeats_total");
  const double quiet = requests();
  std::printf("%u groups: %.1f requests a second for each node\n", GetParam(), quiet);
  EXPECT_EQ(count("raft_heartbeats_total"), heartbeats);
  EXPECT_LE(quiet, 5.5);
}
INSTANTIATE_TEST_SUITE_P(Groups, IdleCostTest, ::testing::Values(3, 600));

TEST_F(QuietTest, ServesReadsWithoutWakingUpAndWritesAfterItsChannelsWereClosed) {
  ASSERT_TRUE(write(1, 'a'));
  ASSERT_TRUE(goes_quiet());
  const uint64_t heartbeats = count("raft_heartbeats_total");
  const auto connections = [this] { return leader().registry().gauge("srpc_server_connections", "").value(); };
  const int64_t before = connections();
  world.sim.run_for(seconds(70));
  EXPECT_LT(connections(), before);
  EXPECT_EQ(read(1), "a");
  EXPECT_EQ(count("raft_heartbeats_total"), heartbeats);
  EXPECT_TRUE(write(1, 'b'));
  EXPECT_FALSE(all_are_quiet());
  EXPECT_EQ(read(1), "b");
  EXPECT_TRUE(goes_quiet());
}

TEST_F(QuietTest, FailsOverAsFastAsWithHeartbeats) {
  const auto cut = [this](ClusterMachine& one, bool outward) {
    for (const auto& other : world.machines) {
      if (other.get() == &one) continue;
      outward ? world.net.cut_one_way(one.address(), other->address())
              : world.net.cut_one_way(other->address(), one.address());
    }
  };
  const auto restart = [](ClusterMachine& one) {
    one.stop(End::kill);
    one.start();
  };
  const std::vector<std::pair<const char*, std::function<void(ClusterMachine&)>>> faults = {
      {"kill", [](ClusterMachine& one) { one.stop(End::kill); }},
      {"power loss", [](ClusterMachine& one) { one.stop(End::power_loss); }},
      {"stop", [](ClusterMachine& one) { one.stop(End::stop); }},
      {"pause", [](ClusterMachine& one) { one.loop().freeze(seconds(20)); }},
      {"restart", restart},
      {"cut", [&](ClusterMachine& one) { world.isolate(one); }},
      {"cut outward", [&](ClusterMachine& one) { cut(one, true); }},
      {"cut inward", [&](ClusterMachine& one) { cut(one, false); }}};
  constexpr int kRounds = 16;
  std::map<std::string, std::array<Duration, 2>> means;
  for (const bool quiet : {false, true}) {
    for (const auto& [name, fault] : faults) {
      for (int round = 0; round < kRounds; ++round) {
        world.sim.run_for(seconds(20) + milliseconds(static_cast<int64_t>(world.rng.below(400))));
        if (!quiet) {
          ASSERT_TRUE(write(1, 'a'));  // It brings the heartbeats back for two seconds.
          world.sim.run_for(milliseconds(static_cast<int64_t>(400 + world.rng.below(400))));
        }
        ASSERT_EQ(all_are_quiet(), quiet) << name << world.describe();
        ClusterMachine& victim = leader();
        Duration& mean = means[name].at(quiet ? 1 : 0);
        mean = mean + time_to_next_leader(fault) / kRounds;
        victim.loop().freeze({});
        world.heal();
        world.start();
      }
    }
  }
  for (const auto& [name, mean] : means) {
    std::printf("%s: %ld ms with heartbeats, %ld ms quiet\n", name.c_str(), mean[0].ms(), mean[1].ms());
    EXPECT_LE(mean[1].ms(), mean[0].ms() + 150) << name;  // simulated time; the election timeout is random
  }
}

TEST_F(QuietTest, NoticesAFollowerThatDiesAndGoesQuietAgainWhenItIsBack) {
  ASSERT_TRUE(goes_quiet());
  ClusterMachine& victim = follower();
  const raft::Raft& raft = leader().log(kGroup)->raft();
  const raft::Term term = raft.term();
  const raft::MemberId member(world.member_of(kGroup, victim));
  victim.stop(End::power_loss);
  world.sim.run_for(milliseconds(1200));
  EXPECT_TRUE(raft.progress(member)->silent);
  ASSERT_TRUE(write(1, 'a'));
  victim.start();
  EXPECT_TRUE(goes_quiet());
  EXPECT_EQ(raft.term(), term);
  EXPECT_TRUE(world.replicas_are_level());
}

TEST_F(QuietTest, FollowsAChangeOfTheMap) {
  ASSERT_TRUE(goes_quiet());
  make_leader(follower());
  EXPECT_TRUE(goes_quiet());
}

}  // namespace
}  // namespace cairn::scenarios
