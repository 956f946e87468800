// Replicas that go back to an earlier state, and groups that lose their quorum for good.
#include <algorithm>

#include "scenarios/cluster_recovery.h"
#include "scenarios/cluster_test_base.h"

namespace cairn::scenarios {
namespace {

using GroupLoss = cluster::GroupRecovery::Loss;

struct RecoveryTest : ClusterTestBase {
  explicit RecoveryTest(uint32_t machines = 3, uint32_t replicas = 3, uint32_t groups = 1)
      : ClusterTestBase({.machines = machines,
                         .groups = groups,
                         .replicas = replicas,
                         .format = control::kLatestFormat,
                         .witnesses = true}) {}

  void wait(int count = 4) { world.sim.run_for(seconds(count)); }
  void expect_level() {
    ASSERT_TRUE(world.wait_until([this] { return world.replicas_are_level(); }, seconds(30))) << world.describe();
    EXPECT_EQ(world.difference_of_replicas(kGroup), std::nullopt);
  }
  static bool has_alarm(ClusterMachine& machine, std::string_view code) {
    return std::ranges::count(machine.node().alarms().list(), code, &Alarm::code) > 0;
  }
  ClusterMachine::Snapshot snapshot_of(ClusterMachine& machine) {
    machine.stop(End::kill);
    ClusterMachine::Snapshot snapshot = machine.snapshot();
    machine.start();
    wait();
    return snapshot;
  }
  std::vector<GroupLoss> recover(const cluster::RecoveryRequest& request = {}) {
    wait();
    const cluster::RecoveryPlan plan = recover_groups(world, request).value();
    EXPECT_TRUE(world.wait_until([this] { return finish_recoveries(world); }, seconds(30))) << world.describe();
    world.gateway().set_map(world.map);
    std::vector<GroupLoss> losses(plan.groups.size());
    std::ranges::transform(plan.groups, losses.begin(), &cluster::GroupRecovery::loss);
    return losses;
  }
  // Chunk 1 is 'n' on B, which is off, and 'o' on A and C. A knows that C has gone back only if it `saw` C go on.
  void lose_a_write(bool saw) {
    make_leader(a);
    ASSERT_TRUE(write(1, 'o'));
    if (!saw) a.stop(End::power_loss);
    const ClusterMachine::Snapshot snapshot = snapshot_of(c);
    ASSERT_TRUE(write(2, 'x'));
    wait();
    a.stop(End::power_loss);
    wait();
    ASSERT_TRUE(write(1, 'n'));
    wait(2);
    world.kill_all();
    c.revert(snapshot);
    c.start();
    a.start();
    wait(10);
  }
  void expect_b_to_diverge() {
    b.start();
    wait(15);
    EXPECT_TRUE(std::ranges::any_of(world.machines, [](auto& one) { return has_alarm(*one, "replica_diverged"); }))
        << world.describe();
    EXPECT_TRUE(recover().empty()) << "it needs a decision";
  }

  ClusterMachine& a = machine(0);
  ClusterMachine& b = machine(1);
  ClusterMachine& c = machine(2);
};

TEST_F(RecoveryTest, ARolledBackReplicaDoesNotVoteUntilItHasCaughtUp) {
  lose_a_write(true);
  EXPECT_EQ(world.leader_of(kGroup), nullptr);
  c.stop(End::kill);
  c.start();
  wait(10);
  EXPECT_EQ(world.leader_of(kGroup), nullptr);
  EXPECT_TRUE(has_alarm(c, "rolled_back"));
  b.start();
  expect_level();
  wait();
  EXPECT_FALSE(has_alarm(c, "rolled_back"));
  b.stop(End::kill);
  EXPECT_EQ(read(1), "n");
}

TEST_F(RecoveryTest, ARolledBackFollowerCatchesUpInAnIdleGroup) {
  make_leader(a);
  const ClusterMachine::Snapshot snapshot = snapshot_of(c);
  ASSERT_TRUE(write(1, 'n'));
  wait();
  c.stop(End::kill);
  c.revert(snapshot);
  c.start();
  expect_level();
  wait();
  EXPECT_FALSE(c.log(kGroup)->raft().abstains());
}

TEST_F(RecoveryTest, ANodeNoticesByItselfThatOnlyItsDiskHasGoneBack) {
  ClusterMachine::Snapshot snapshot = snapshot_of(c);
  ASSERT_TRUE(write(1, 'n'));
  wait();
  world.kill_all();
  snapshot.marks = c.marks().encode();
  c.revert(snapshot);
  c.start();
  wait();
  EXPECT_TRUE(c.log(kGroup)->raft().abstains());
}

TEST_F(RecoveryTest, ARollbackAndALostNodeNeedARecovery) {
  lose_a_write(true);
  EXPECT_EQ(recover(), std::vector{GroupLoss::recent_writes});
  EXPECT_EQ(read(2), "x");
  expect_level();
}

TEST_F(RecoveryTest, CommittedEntriesOutlastAnUnnoticedRollback) {
  lose_a_write(false);
  ASSERT_EQ(read(1), "o");
  expect_b_to_diverge();
  EXPECT_EQ(recover({.keep = b.id()}), std::vector{GroupLoss::other_history});
  EXPECT_EQ(read(1), "n");
}

TEST_F(RecoveryTest, ACopyOfTheStateDoesNotOverwriteCommittedEntries) {
  lose_a_write(false);
  for (uint32_t number = 10; number < 40; ++number) ASSERT_TRUE(write(number, 'z'));
  // Their logs begin after all that B has.
  for (ClusterMachine* one : {&a, &c}) one->stop(End::stop);
  for (ClusterMachine* one : {&a, &c}) one->start();
  wait();
  expect_b_to_diverge();
  EXPECT_EQ(recover({.keep = b.id()}), std::vector{GroupLoss::other_history});
  EXPECT_EQ(read(1), "n");
}

TEST_F(RecoveryTest, ADivergedReplicaCanBeGivenUp) {
  lose_a_write(false);
  expect_b_to_diverge();
  EXPECT_EQ(recover({.keep = a.id()}), std::vector{GroupLoss::other_history});
  wait();
  world.drop_departed();
  world.add_replica(kGroup, b);
  world.publish_map();
  expect_level();
  EXPECT_EQ(read(1), "o");
  wait();
  EXPECT_FALSE(has_alarm(b, "replica_diverged"));
}

TEST_F(RecoveryTest, AGroupThatCanElectIsLeftAlone) {
  leader().stop(End::kill);
  while (world.leader_of(kGroup) == nullptr) {
    ASSERT_TRUE(recover_groups(world)->groups.empty());
    world.sim.run_for(milliseconds(20));
  }
}

TEST_F(RecoveryTest, DroppedReplicasThatReturnTogetherElectNobody) {
  ASSERT_TRUE(write(1, 'o'));
  expect_level();
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  EXPECT_EQ(recover(), std::vector{GroupLoss::recent_writes});
  EXPECT_EQ(read(1), "o");
  world.start();
  EXPECT_FALSE(
      world.wait_until([this] { return b.leads(kGroup) || c.leads(kGroup) || !a.leads(kGroup); }, seconds(10)));
}

TEST_F(RecoveryTest, DroppedReplicasWithALeaderDoNotDisturbTheSurvivor) {
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  recover();
  ASSERT_TRUE(write(1, 'n'));
  world.isolate(a);
  world.start();
  wait(10);
  world.heal();
  EXPECT_FALSE(world.wait_until([this] { return !a.leads(kGroup); }, seconds(10)));
  EXPECT_FALSE(b.leads(kGroup) || c.leads(kGroup));
  EXPECT_EQ(read(1), "n");
}

TEST_F(RecoveryTest, ARecoveryGoesOnAfterACrashAtAnyStep) {
  ASSERT_TRUE(write(1, 'o'));
  expect_level();
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  wait();
  ASSERT_TRUE(recover_groups(world));
  for (int delay_us = 0; delay_us < 1000; delay_us += 50) {
    (void)world.sim.run_until([this] { return a.log(kGroup)->raft().role() == raft::Role::leader; }, seconds(5));
    world.sim.run_for(microseconds(delay_us));
    a.stop(End::power_loss);
    a.start();
  }
  EXPECT_EQ(read(1), "o");
}

TEST_F(RecoveryTest, ASurvivorMakesUpForTheSplitsThatItHasMissed) {
  for (uint32_t number = 0; number < 32; ++number) ASSERT_TRUE(write(number, 'o'));
  expect_level();
  a.stop(End::stop);
  for (const uint32_t group : {0U, 0U, 1U}) {
    wait();
    ASSERT_TRUE(world.split(engine::GroupId(group)));
    world.publish_map();
  }
  wait();
  world.kill_all();
  a.start();
  EXPECT_EQ(recover(), std::vector(4, GroupLoss::recent_writes));
  for (uint32_t number = 0; number < 32; ++number) EXPECT_EQ(read(number), "o") << number;
}

struct FiveReplicaRecoveryTest : RecoveryTest {
  FiveReplicaRecoveryTest() : RecoveryTest(5, 5) {}
};

TEST_F(FiveReplicaRecoveryTest, TheMostAdvancedReplicaRestartsTheGroup) {
  make_leader(b);
  a.stop(End::kill);
  ASSERT_TRUE(write(1, 'n'));
  world.prefer(kGroup, a);
  world.kill_all();
  for (ClusterMachine* one : {&a, &b}) one->start();
  recover();
  EXPECT_EQ(read(1), "n");
  EXPECT_EQ(world.map.groups[0].members.size(), 2U);
  expect_level();
}

struct TwoReplicaRecoveryTest : RecoveryTest {
  TwoReplicaRecoveryTest() : RecoveryTest(3, 2) {}
};

TEST_F(TwoReplicaRecoveryTest, ALostDeviceCostsNoWrite) {
  ASSERT_TRUE(write(1, 'n'));
  a.stop(End::kill);
  a.start(ClusterMachine::Disk::missing);
  EXPECT_EQ(recover(), std::vector{GroupLoss::none});
  EXPECT_EQ(read(1), "n");
}

struct OneReplicaRecoveryTest : RecoveryTest {
  OneReplicaRecoveryTest() : RecoveryTest(3, 1, 2) {}
};

TEST_F(OneReplicaRecoveryTest, AGroupWithoutAReplicaBeginsEmptyAndCanGrow) {
  const engine::GroupId group(1);
  uint32_t number = 0;
  while (world.map.group_of_chunk(chunk(number)) != group) ++number;
  ASSERT_TRUE(write(number, 'o'));
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  EXPECT_EQ(recover(), std::vector{GroupLoss::everything});
  EXPECT_NE(world.map.groups[1].lost_chunks, 0U);
  EXPECT_EQ(read(number), "not_found");
  ASSERT_TRUE(write(number, 'n'));
  a.stop(End::power_loss);
  world.add_replica(group, b);
  world.publish_map();
  world.start();
  expect_level();
  EXPECT_EQ(world.difference_of_replicas(group), std::nullopt);
  EXPECT_EQ(read(number), "n");
}

TEST_F(OneReplicaRecoveryTest, TheSystemGroupNeverBeginsEmpty) {
  a.stop(End::kill);
  EXPECT_EQ(recover_groups(world).code(), Errc::condition_failed);
}

TEST_F(OneReplicaRecoveryTest, TheSecondOfThreeReplicasVotesOnlyWithTheThird) {
  world.map.replicas = 3;
  world.add_replica(kGroup, b);
  world.publish_map();
  expect_level();
  wait();
  b.stop(End::kill);
  wait();
  EXPECT_TRUE(put("k", "v"));
  b.start();
  world.add_replica(kGroup, c);
  world.publish_map();
  EXPECT_TRUE(world.wait_until([this] { return world.has_members_of_map(kGroup); }, seconds(30)));
}

}  // namespace
}  // namespace cairn::scenarios
