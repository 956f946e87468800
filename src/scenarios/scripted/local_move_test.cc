// A replica moves to another shard of its node.
#include "cluster/report.h"
#include "scenarios/cluster/cluster_test_base.h"

namespace cairn::scenarios {
namespace {

struct LocalMoveTest : ClusterTestBase {
  LocalMoveTest() : ClusterTestBase({.format = control::kScaleFormat, .machine = {.shards = 2}}) {}

  // Copies the leader's replica, until the controller would tell that one to leave.
  void SetUp() override {
    make_leader(machine(0));
    ASSERT_TRUE(write(1, 'a'));
    entry().replicas.push_back({.device = entry().replicas[0].device, .shard = 1 - entry().replicas[0].shard});
    entry().members.push_back(++entry().last_member);
    entry().replaced = 1;
    publish_entry();
    const auto is_copied = [this] { return cluster::report_of(*machine(0).replica_of(kGroup)).voters.size() == 4; };
    ASSERT_TRUE(world.wait_until(is_copied, seconds(30))) << world.describe();
    world.sim.run_for(milliseconds(500));
  }

  control::GroupEntry& entry() { return world.map.groups[kGroup.value]; }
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
  entry().leaving = {1};
  std::swap(entry().members.front(), entry().members.back());
  std::swap(entry().replicas.front(), entry().replicas.back());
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

}  // namespace
}  // namespace cairn::scenarios
