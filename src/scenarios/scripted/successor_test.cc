// Failover by ranked successors. All times are simulated.
#include "scenarios/cluster/cluster_test_base.h"

namespace cairn::scenarios {
namespace {

struct SuccessorTest : ClusterTestBase, ::testing::WithParamInterface<ClusterMachine::End> {
  void SetUp() override { make_leader(machine(0)); }
  bool first_successor_leads() {
    return world.leader_of(kGroup) != nullptr &&
           world.member_of(kGroup, leader()) == world.map.find_group(kGroup)->members.at(1);
  }
};
INSTANTIATE_TEST_SUITE_P(Ends, SuccessorTest,
                         ::testing::Values(ClusterMachine::End::kill, ClusterMachine::End::power_loss));

TEST_P(SuccessorTest, AWriteWaitsLittleLongerThanTheLease) {
  ASSERT_TRUE(write(1, 'a'));
  world.sim.run_for(milliseconds(10));
  const Time began = world.sim.now();
  // Tearing a machine down takes simulated time, and the client times a stall from the start of its call.
  ClusterMachine& failed = leader();
  failed.begin_stop(GetParam());
  // The machine of a killed process refuses connections, which the simulator does only after the teardown.
  const bool is_silent = GetParam() == End::power_loss;
  if (!is_silent) failed.finish_stop();
  EXPECT_TRUE(write(1, 'b'));
  EXPECT_LE((world.sim.now() - began).ms(), 1120);
  if (is_silent) failed.finish_stop();
  EXPECT_TRUE(first_successor_leads()) << world.describe();
  EXPECT_EQ(read(1), "b");
}

TEST_P(SuccessorTest, AQuietGroupFollowsTheMap) {
  ASSERT_TRUE(world.wait_until([this] { return leader().log(kGroup)->raft().is_quiet(); }, seconds(40)));
  world.sim.run_for(seconds(1));
  const Time began = world.sim.now();
  leader().stop(GetParam());
  EXPECT_TRUE(world.wait_until([this] { return first_successor_leads(); }, milliseconds(1120))) << world.describe();
  EXPECT_LE((world.sim.now() - began).ms(), 1120);
}

}  // namespace
}  // namespace cairn::scenarios
