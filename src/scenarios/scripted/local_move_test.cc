// A replica moves to another shard of its node.
#include "cluster/report.h"
#include "scenarios/cluster/cluster_test_base.h"
#include "scenarios/cluster/cluster_workload.h"

namespace cairn::scenarios {
namespace {

struct LocalMoveTest : ClusterTestBase {
  LocalMoveTest() : ClusterTestBase({.machine = {.shards = 2}}) {}

  // Copies the leader's replica, until the controller would tell that one to leave.
  void SetUp() override {
    make_leader(machine(0));
    ASSERT_TRUE(write(1, 'a'));
    add_replacement();
    publish_entry();
    const auto is_copied = [this] { return cluster::report_of(*machine(0).replica_of(kGroup)).voters.size() == 4; };
    ASSERT_TRUE(world.wait_until(is_copied, seconds(30))) << world.describe();
    world.sim.run_for(milliseconds(500));
  }

  control::GroupEntry& entry() { return world.map.groups[kGroup.value]; }
  void add_replacement() {
    entry().replicas.push_back({.device = entry().replicas[0].device, .shard = 1 - entry().replicas[0].shard});
    entry().members.push_back(++entry().last_member);
    entry().replaced = 1;
  }
  void retire_replaced() {
    entry().leaving = {1};
    std::swap(entry().members.front(), entry().members.back());
    std::swap(entry().replicas.front(), entry().replicas.back());
  }
  void publish_entry() {
    entry().epoch = ++world.map.epoch;
    world.publish_map();
  }
};

TEST_F(LocalMoveTest, TheGroupSurvivesTheNodeWithBothReplicas) {
  machine(0).begin_stop(End::kill);
  machine(0).finish_stop();
  EXPECT_TRUE(write(2, 'b')) << world.describe();
  EXPECT_EQ(read(1), "a");
}

TEST_F(LocalMoveTest, OneChangeSwapsTheVotersAndTheLeadershipReturns) {
  retire_replaced();
  publish_entry();
  size_t most_voters = 0;
  const auto has_moved = [&] {
    most_voters = std::max(most_voters, machine(1).log(kGroup)->raft().log().members().voters.size());
    if (world.drop_departed()) world.publish_map();
    return entry().leaving.empty() && world.leader_of(kGroup) == &machine(0);
  };
  ASSERT_TRUE(world.wait_until(has_moved, seconds(30))) << world.describe();
  EXPECT_EQ(most_voters, 3U);
  EXPECT_EQ(machine(0).log(kGroup)->raft().self(), raft::MemberId(4));
  EXPECT_EQ(read(1), "a");
}

// The parameter is the step of the move that the node's power loss follows, or 0 for none.
struct LocalMoveHistoryTest : LocalMoveTest, ::testing::WithParamInterface<int> {
  void SetUp() override {
    make_leader(machine(0));
    workload.make_bucket();
  }
  void TearDown() override {
    workload.cancel();
    world.kill_all();
  }

  template <typename Condition>
  bool work_until(Condition condition) {
    for (int round = 0; round < 600; ++round) {
      workload.fire(2);
      world.sim.run_for(milliseconds(round < 20 ? 1 : 100));
      if (round >= 20 && condition()) return true;
    }
    return false;
  }
  void publish_step(int step) {
    workload.fire(8);
    publish_entry();
    world.sim.run_for(milliseconds(1));
    if (step != GetParam()) return;
    machine(0).stop(End::power_loss);
    EXPECT_TRUE(work_until([this] { return world.leader_of(kGroup) != nullptr; })) << world.describe();
    machine(0).start();
  }

  ClusterWorkload workload{world, engine::Window{7}};
};

TEST_P(LocalMoveHistoryTest, IsLinearizable) {
  ASSERT_TRUE(work_until([] { return true; }));
  add_replacement();
  publish_step(1);
  ASSERT_TRUE(work_until([this] {
    const ClusterMachine* leading = world.leader_of(kGroup);
    return leading != nullptr && cluster::report_of(*leading->replica_of(kGroup)).voters.size() == 4;
  })) << world.describe();
  retire_replaced();
  publish_step(2);
  ASSERT_TRUE(work_until([this] { return world.drop_departed(); })) << world.describe();
  publish_step(3);
  ASSERT_TRUE(work_until([this] { return world.leader_of(kGroup) == &machine(0); })) << world.describe();
  ASSERT_TRUE(world.wait_until([this] { return workload.is_idle(); }, seconds(30)));
  workload.read_everything();
  workload.check_histories();
}

INSTANTIATE_TEST_SUITE_P(Steps, LocalMoveHistoryTest, ::testing::Range(0, 4));

}  // namespace
}  // namespace cairn::scenarios
