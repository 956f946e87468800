#include "cluster/planner/planner.h"

#include <gtest/gtest.h>

#include "base/rng.h"
#include "cluster/device_move.h"
#include "cluster/health.h"
#include "cluster/planner/replica_planner.h"
#include "cluster/testing/model_cluster.h"

namespace cairn::cluster {
namespace {

constexpr Duration kAnHour = seconds(3600);

Id128 nth(uint32_t node) { return ModelCluster::node_id(node); }

void expect_even(const ModelCluster& model, double slack) {
  const auto nodes = static_cast<double>(model.map.nodes.size());
  const double groups = model.map.group_count();
  for (const control::NodeEntry& node : model.map.nodes) {
    EXPECT_NEAR(model.replicas_on(node.id), groups * model.map.replicas / nodes, slack) << node.name;
    EXPECT_NEAR(model.led_by(node.id), groups / nodes, slack) << node.name;
  }
}

TEST(Planner, GivesASingleNodesGroupsMoreReplicasAsNodesJoin) {
  ModelCluster model(16, 3);
  EXPECT_FALSE(model.step());
  model.add_node();
  model.settle();
  EXPECT_EQ(model.replicas_on(nth(1)), 16U);
  EXPECT_EQ(model.etcd_members(), 1U);
  model.add_node();
  model.settle();
  EXPECT_EQ(model.copies, 32U);
  EXPECT_EQ(model.etcd_members(), 3U);
  expect_even(model, 1);
}

TEST(Planner, ANewNodeTakesItsShareAndNothingElseMoves) {
  for (uint32_t nodes = 3; nodes < 9; ++nodes) {
    ModelCluster model = cluster_of(nodes, 96);
    model.add_node();
    model.settle();
    expect_even(model, 2);
    EXPECT_LE(model.copies, model.replicas_on(nth(nodes)) * 11 / 10) << nodes;
    EXPECT_GE(model.fewest_working, 3U);
    EXPECT_EQ(model.etcd_members(), nodes >= 4 ? 5U : 3U);
  }
}

TEST(Planner, MostReplicasOfAGroupAreOnReactorsWithOneNumber) {
  ModelCluster model(128, 3, 8);
  while (model.map.nodes.size() < 3) {
    model.add_node(8);
    for (control::NodeEntry& node : model.map.nodes) node.poll_groups = 8;
    model.settle();
  }
  const auto is_aligned = [](const control::GroupEntry& group) {
    return std::ranges::count(group.replicas, group.replicas[0].shard, &control::ReplicaEntry::shard) == 3;
  };
  EXPECT_GE(std::ranges::count_if(model.map.groups, is_aligned), 120);
  EXPECT_EQ(model.copies, 256U);
}

TEST(Planner, OneMissedReportDoesNotCompleteARemoval) {
  ModelCluster model = cluster_of(4, 8);
  const Id128 last = ModelCluster::node_id(3);
  ASSERT_TRUE(set_departure(model.map, last, Departure::drain));
  model.settle();
  ASSERT_TRUE(set_departure(model.map, last, Departure::remove));
  Survey seen = model.survey();
  EXPECT_EQ(plan(seen, assess(seen)).map.value_or(seen.map).nodes.size(), 3U);
  seen.nodes.at(last) = {.state = NodeState::suspect};
  EXPECT_EQ(plan(seen, assess(seen)).map.value_or(seen.map).nodes.size(), 4U);
}

TEST(Planner, ANodeIsEmptyInTheMapBeforeItsRemoval) {
  ModelCluster model = cluster_of(4, 8);
  ASSERT_TRUE(set_departure(model.map, nth(3), Departure::remove));
  for (int round = 0; round < 200 && model.replicas_on(nth(3)) > 0; ++round) model.step();
  EXPECT_EQ(model.replicas_on(nth(3)), 0U);
  EXPECT_NE(model.map.find_node(nth(3)), nullptr);
}

TEST(Planner, ALargerNodeTakesMore) {
  ModelCluster model = cluster_of(6, 64);
  model.add_node(2, 2 * kGiB);
  model.settle();
  EXPECT_NEAR(model.replicas_on(nth(6)), 2 * model.replicas_on(nth(0)), 3);
}

TEST(Planner, RebuildsOnlyWhatStaysAway) {
  ModelCluster model = cluster_of(5);
  const uint32_t held = model.replicas_on(nth(2));
  model.down[nth(2)] = seconds(599);
  model.settle();
  EXPECT_EQ(model.copies, 0U);
  model.down[nth(2)] = seconds(600);
  model.settle();
  EXPECT_EQ(model.copies, held);
  EXPECT_EQ(model.replicas_on(nth(2)), 0U);
  EXPECT_TRUE(health_of(model.survey()).healthy);
  model.down.clear();
  model.settle();
  expect_even(model, 2);
}

TEST(Planner, KeepsTheReplicasOfAnAbsentNodeWhenThereIsNoOtherPlace) {
  ModelCluster model = cluster_of(3);
  model.down[nth(0)] = kAnHour;
  EXPECT_FALSE(model.step());
}

TEST(Planner, RebuildsNothingDuringAnOutage) {
  ModelCluster model = cluster_of(7);
  for (const uint32_t node : {1, 2, 3}) model.down[nth(node)] = kAnHour;
  model.settle();
  EXPECT_EQ(model.copies, 0U);
}

TEST(Planner, ADeadNodeWithoutReplicasIsNoPartOfAnOutage) {
  ModelCluster model = cluster_of(5);
  for (const uint32_t node : {4, 3}) {
    model.down[nth(node)] = kAnHour;
    model.settle();
    for (const GroupCondition& group : assess(model.survey()))
      EXPECT_EQ(std::ranges::count(group.replicas, nth(node), &ReplicaCondition::node), 0);
  }
}

TEST(Planner, RebuildsGroupsWithTheFewestCopiesFirst) {
  ModelCluster model = cluster_of(7, 256, 5);
  model.copies_finish = false;
  model.down[nth(0)] = model.down[nth(1)] = kAnHour;
  const auto before = assess(model.survey());
  model.step();
  EXPECT_GT(model.copies, 0U);
  for (size_t group = 0; group < before.size(); ++group) {
    const bool waits = before[group].whole_replicas() == 3 && model.map.groups[group].replicas.size() == 5;
    if (!waits) continue;
    // Then no group with more copies took a place that this one could have had.
    for (size_t other = 0; other < before.size(); ++other) {
      if (before[other].whole_replicas() != 4 || model.map.groups[other].replicas.size() == 5) continue;
      const Id128 node = model.map.find_device(model.map.groups[other].replicas.back().device)->node;
      EXPECT_EQ(std::ranges::count(before[group].replicas, node, &ReplicaCondition::node), 1);
    }
  }
  EXPECT_LT(model.copies, 100U);
}

TEST(Planner, StopsRebuildingBeforeShardsAreFull) {
  ModelCluster model = cluster_of(4, 16);
  model.group_bytes = 150 * kMiB;  // six on each shard, and no room for a seventh
  model.down[nth(3)] = kAnHour;
  model.settle();
  EXPECT_EQ(model.copies, 0U);
  EXPECT_EQ(health_of(model.survey()).groups_without_place, model.replicas_on(nth(3)));
}

TEST(Planner, AMoveWithoutAPlaceDoesNotCountAsCopying) {
  ModelCluster model = cluster_of(3, 8);
  model.map.devices.back().draining = true;
  model.settle();
  const Health health = health_of(model.survey());
  EXPECT_GT(health.stalled_moves, 0U);
  EXPECT_EQ(health.copying_groups, 0U);
}

TEST(Planner, DrainsAndRemovesANodeWithoutLosingRedundancy) {
  ModelCluster model = cluster_of(4);
  EXPECT_TRUE(set_departure(model.map, nth(0), Departure::remove));
  model.settle();
  EXPECT_EQ(model.map.find_node(nth(0)), nullptr);
  EXPECT_EQ(model.map.removed_nodes, std::vector{nth(0)});
  EXPECT_GE(model.fewest_working, 3U);
  EXPECT_EQ(model.etcd_members(), 3U);
  expect_even(model, 1);
}

TEST(Planner, ADeadNodeOfThreeIsRemovedAndReplaced) {
  ModelCluster model = cluster_of(3);
  model.down[nth(1)] = seconds(5);
  EXPECT_TRUE(set_departure(model.map, nth(1), Departure::remove_dead));
  model.settle();
  EXPECT_EQ(model.map.nodes.size(), 2U);
  model.add_node();
  model.settle();
  EXPECT_TRUE(health_of(model.survey()).settled);
}

TEST(Planner, AnEtcdMemberThatCannotJoinBlocksNoRemoval) {
  ModelCluster model = cluster_of(4);
  model.add_node();
  for (int round = 0; round < 10 && !model.map.find_node(nth(3))->runs_etcd; ++round) {
    const Survey seen = model.survey();
    model.map = *plan_placement(seen, assess(seen)).map;
  }
  ASSERT_TRUE(model.map.find_node(nth(3))->runs_etcd);
  model.etcd_fails = {nth(3)};
  ASSERT_TRUE(set_departure(model.map, nth(1), Departure::remove));
  model.settle();
  EXPECT_EQ(model.map.nodes.size(), 4U);
  EXPECT_EQ(model.etcd_members(), 3U);
}

TEST(Planner, ARemovalLeavesEtcdAQuorumOfMembersThatWork) {
  for (const uint32_t failing : {0U, 1U}) {
    ModelCluster model = cluster_of(3, 8, 2);
    model.etcd_fails = {nth(failing)};
    ASSERT_TRUE(set_departure(model.map, nth(2), Departure::remove));
    model.settle();
    EXPECT_EQ(model.map.nodes.size(), 2U);
    EXPECT_TRUE(model.map.find_node(nth(1 - failing))->runs_etcd);
  }
}

TEST(Planner, AFailedDeviceIsRebuiltOnAnotherOfItsNode) {
  ModelCluster model = cluster_of(3);
  const Id128 first = model.map.devices.front().id;
  const Id128 second = model.add_device(0);
  model.settle();
  EXPECT_EQ(model.replicas_on(second), 16U);
  EXPECT_GE(model.fewest_working, 2U);
  model.failed[first] = kAnHour;
  model.settle();
  EXPECT_EQ(model.replicas_on(second), 32U);
}

TEST(Planner, ANewDeviceRelievesAFullOneWhileANodeIsDown) {
  ModelCluster model = cluster_of(3);
  model.group_bytes = 63 * kMiB;
  model.down[ModelCluster::node_id(2)] = seconds(30);
  model.copies_locally = true;
  const std::vector added = {model.add_device(0), model.add_device(1)};
  model.settle();
  // Three of the 16 replicas of each shard must go for it to be less than 80 % full.
  for (const Id128& device : added) EXPECT_GE(model.replicas_on(device), 6U);
  for (uint32_t node = 0; node < 3; ++node) EXPECT_EQ(model.replicas_on(ModelCluster::node_id(node)), 32U);
  EXPECT_GE(model.fewest_working, 2U);
}

TEST(Planner, ReplicasThatLackTheSpaceToCatchUpMoveToANewDevice) {
  ModelCluster model = cluster_of(3);
  model.group_bytes = 63 * kMiB;
  const Id128 full = model.map.devices.back().id;
  const auto replicas_that_leave = [&] {
    const Survey seen = model.survey();
    std::vector<GroupCondition> groups = assess(seen);
    for (GroupCondition& group : groups) {
      for (ReplicaCondition& replica : group.replicas) replica.in_sync = replica.place.device != full;
    }
    size_t leaving = 0;
    const control::ClusterMap next = plan(seen, groups).map.value_or(model.map);
    for (const auto& group : next.groups) leaving += group.leaving.size();
    return leaving;
  };
  EXPECT_EQ(replicas_that_leave(), 0U);
  (void)model.add_device(2);
  EXPECT_GE(replicas_that_leave(), 6U);
}

TEST(Planner, ADeviceIsDrainedWhileANodeIsDown) {
  ModelCluster model = cluster_of(3);
  model.down[ModelCluster::node_id(2)] = kAnHour;
  model.copies_locally = true;
  const Id128 added = model.add_device(0);
  model.map.devices.front().draining = true;
  model.settle();
  EXPECT_EQ(model.replicas_on(added), 32U);
  EXPECT_EQ(model.replicas_on(model.map.devices.front().id), 0U);
  EXPECT_GE(model.fewest_working, 2U);
}

TEST(Planner, ADeviceIsDrainedWithinItsNodeInASmallCluster) {
  for (const auto& [nodes, replicas] : {std::pair(1U, 1U), std::pair(1U, 3U), std::pair(2U, 3U)}) {
    SCOPED_TRACE(testing::Message() << nodes << " nodes, " << replicas << " replicas");
    ModelCluster model = cluster_of(nodes, 8, replicas);
    model.copies_locally = true;
    const Id128 old = model.map.devices.front().id;
    EXPECT_FALSE(check_device_drain(model.survey(), old));
    const Id128 added = model.add_device(0);
    EXPECT_TRUE(check_device_drain(model.survey(), old));
    model.map.devices.front().draining = true;
    for (int round = 0; round < 200 && model.step(); ++round) EXPECT_EQ(health_of(model.survey()).stalled_moves, 0U);
    EXPECT_EQ(model.replicas_on(old), 0U);
    EXPECT_EQ(model.replicas_on(added), model.map.group_count());
    EXPECT_GE(model.fewest_working, nodes);
  }
}

TEST(Planner, ADrainKeepsAllCopiesOfANodeThatHasFormedACluster) {
  ModelCluster model = cluster_of(1, 8);
  model.copies_locally = true;
  for (int device = 0; device < 3; ++device) model.add_device(0);
  model.map.pools.front().domain = control::FailureDomain::device;
  model.settle();
  set_cluster_replicas(model.map, 3);
  model.map.devices.front().draining = true;
  model.settle();
  EXPECT_EQ(model.replicas_on(model.map.devices.front().id), 0U);
  EXPECT_EQ(model.replicas_on(nth(0)), 3 * model.map.group_count());
}

TEST(Planner, ADrainKeepsItsSourceIfTheCopyIsOnAWipedDevice) {
  for (const bool within_node : {false, true}) {
    ModelCluster model = cluster_of(1, 1, 1);
    model.copies_locally = true;
    within_node ? void(model.add_device(0)) : model.add_node();
    model.map.devices.front().draining = true;
    for (int round = 0; round < 20 && assess(model.survey()).front().whole_replicas() < 2; ++round) model.step();
    const Survey seen = model.survey();
    std::vector<GroupCondition> groups = assess(seen);
    const auto retires_source = [&] { return plan_replicas(seen, groups).groups.front().is_leaving(1); };
    ASSERT_TRUE(retires_source());
    for (ReplicaCondition& replica : groups.front().replicas) replica.wiped = replica.member != 1;
    EXPECT_FALSE(retires_source());
  }
}

TEST(Planner, AWipedReplicaMovesWithinItsNodeWithoutWaitingForALearner) {
  ModelCluster model = cluster_of(3, 1);
  model.add_device(0);
  model.map.devices.front().draining = true;
  const Survey seen = model.survey();
  std::vector<GroupCondition> groups = assess(seen);
  for (const bool wiped : {false, true}) {
    for (ReplicaCondition& replica : groups.front().replicas) {
      replica.votes = replica.in_sync = replica.misplaced;
      replica.wiped = wiped && replica.misplaced;
    }
    EXPECT_EQ(plan_replicas(seen, groups).groups.front().replicas.size(), wiped ? 4U : 3U);
  }
}

TEST(Planner, AWipedVoterLeavesOnceItIsCopiedAlthoughAnotherIsAbsent) {
  for (const Duration absent_for : {seconds(5), seconds(36000)}) {
    ModelCluster model = cluster_of(3, 1);
    model.splits_groups = false;
    model.add_node();
    model.map.devices.front().draining = true;
    for (int round = 0; round < 20 && assess(model.survey()).front().whole_replicas() < 4; ++round) model.step();
    model.failed[model.map.devices[1].id] = absent_for;
    const Survey seen = model.survey();
    std::vector<GroupCondition> groups = assess(seen);
    std::vector<ReplicaCondition>& replicas = groups.front().replicas;
    ASSERT_EQ(replicas.size(), 4U);
    const auto retires_source = [&] { return plan_replicas(seen, groups).groups.front().is_leaving(1); };
    EXPECT_FALSE(retires_source());
    std::ranges::find(replicas, 1U, &ReplicaCondition::member)->wiped = true;
    EXPECT_TRUE(retires_source());
    std::ranges::max_element(replicas, {}, &ReplicaCondition::member)->corrupt = true;
    EXPECT_FALSE(retires_source());
  }
}

TEST(Planner, TheLastIntactReplicaIsNotDroppedToMoveWithinItsNode) {
  for (const bool draining : {false, true}) {
    ModelCluster model = cluster_of(3, 8);
    model.add_device(0);
    model.map.devices.front().draining = draining;
    const Survey seen = model.survey();
    std::vector<GroupCondition> groups = assess(seen);
    for (GroupCondition& group : groups) {
      for (ReplicaCondition& replica : group.replicas) replica.corrupt = replica.node != nth(0);
    }
    const ReplicaPlan next = plan_replicas(seen, groups);
    for (const control::GroupEntry& group : next.groups) EXPECT_TRUE(group.leaving.empty());
  }
}

TEST(Planner, AlwaysComesToRestAndKeepsItsInvariants) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    SeededRng rng(seed);
    const auto replicas = static_cast<uint32_t>(1 + rng.below(3));
    ModelCluster model = cluster_of(replicas + 1, static_cast<uint32_t>(4 + rng.below(20)), replicas);
    for (int event = 0; event < 8; ++event) {
      const Id128 node = model.map.nodes[rng.below(model.map.nodes.size())].id;
      const uint64_t kind = rng.below(5);
      model.down.clear();
      if (kind == 0) model.add_node(static_cast<uint32_t>(1 + rng.below(3)), (1 + rng.below(3)) * kGiB);
      if (kind == 1) model.add_device(node.bytes[0] - 1U, 1);
      if (kind == 2) model.down[node] = rng.chance(1, 2) ? kAnHour : seconds(1);
      const Departure how = kind == 3 ? Departure::drain : Departure::remove;
      if (kind >= 3 && check_departure(model.survey(), node, how)) EXPECT_TRUE(set_departure(model.map, node, how));
      for (uint64_t steps = rng.below(6); steps > 0; --steps) model.step();
    }
    model.down.clear();
    model.settle();
    EXPECT_TRUE(health_of(model.survey()).settled);
  }
}

TEST(Planner, ALeavingReplicaStaysIfTheQuorumNeedsIt) {
  ModelCluster model = cluster_of(3, 1);
  control::GroupEntry& group = model.map.groups.front();
  group.leaving = {group.members[1]};
  model.failed[group.replicas[2].device] = seconds(20);
  const Survey survey = model.survey();
  EXPECT_TRUE(plan(survey, assess(survey)).map.value_or(model.map).groups.front().leaving.empty());
}

TEST(Planner, AnAbsentReplicaStaysWhileTheOthersAreCorrupt) {
  for (const bool draining : {false, true}) {
    ModelCluster model = cluster_of(3, 1);
    model.add_device(0);
    model.map.devices.front().draining = draining;
    model.failed[model.map.devices.front().id] = draining ? seconds(2) : kAnHour;
    const Survey seen = model.survey();
    std::vector<GroupCondition> groups = assess(seen);
    EXPECT_FALSE(plan_replicas(seen, groups).groups.front().leaving.empty());
    for (ReplicaCondition& replica : groups.front().replicas) replica.corrupt = !replica.absent;
    EXPECT_TRUE(plan_replicas(seen, groups).groups.front().leaving.empty());
  }
}

TEST(Planner, ARemovalWaitsForTheNodeThatIsToTakeItsReplicas) {
  ModelCluster model = cluster_of(3, 4);
  model.add_node();
  model.down[nth(3)] = seconds(2);
  ASSERT_TRUE(set_departure(model.map, nth(0), Departure::remove));
  const Survey seen = model.survey();
  const ReplicaPlan next = plan_replicas(seen, assess(seen));
  for (const control::GroupEntry& group : next.groups) EXPECT_TRUE(group.leaving.empty());
}

TEST(Planner, AMoveBetweenTheDevicesOfANodeCopiesFirst) {
  for (const bool draining : {false, true}) {
    ModelCluster model(8, 3, 1);
    model.add_node(1);
    model.add_node(1);
    model.settle();
    model.fewest_working = 100;
    const Id128 added = model.add_device(0, 1);
    model.map.devices.front().draining = draining;
    model.settle();
    EXPECT_GT(model.replicas_on(added), 0U);
    EXPECT_EQ(model.replicas_on(nth(0)), model.map.group_count());
    EXPECT_EQ(model.fewest_working, 3U);
  }
}

TEST(Planner, ARemovalThatIsLeftWithTooFewNodesKeepsItsWorkingReplicas) {
  for (const uint32_t replicas : {2U, 3U}) {
    ModelCluster model = cluster_of(2, 4, replicas);
    model.splits_groups = false;
    ASSERT_TRUE(set_departure(model.map, nth(1), Departure::remove));
    model.settle();
    EXPECT_EQ(model.replicas_on(nth(1)), 4U);
    EXPECT_EQ(std::ranges::count(health_of(model.survey()).problems, std::string("no_place"), &Problem::code), 1);
  }
}

TEST(Planner, AMissingReplicaDoesNotExcuseARuleThatCannotBeMet) {
  ModelCluster model = cluster_of(4, 1);
  ASSERT_EQ(model.apply(change_pool(model.survey(), "default", {.replicas = 4})), Errc::ok);
  EXPECT_EQ(model.apply(change_pool(model.survey(), "default", {.replicas = 5})), Errc::condition_failed);
}

TEST(Planner, AStandbyThatIsBehindIsDrainedWithinItsNode) {
  ModelCluster model(1, 3);
  model.copies_locally = true;
  model.copies_finish = false;
  model.add_node();
  model.settle();
  model.map.devices.back().draining = true;
  const Id128 old = model.map.devices.back().id;
  const Id128 added = model.add_device(1);
  model.settle();
  EXPECT_EQ(model.replicas_on(added), model.map.group_count());
  EXPECT_EQ(model.replicas_on(old), model.map.group_count());
  model.copies_finish = true;
  model.settle();
  EXPECT_EQ(model.replicas_on(old), 0U);
}

TEST(Planner, AnAbsentStandbyStaysUntilTwoOthersAreIntact) {
  ModelCluster model(1, 3);
  model.copies_finish = false;  // A leader reports an absent standby like an unfinished copy.
  model.add_node();
  model.settle();
  model.down[nth(1)] = kAnHour;
  model.step();
  EXPECT_TRUE(model.map.groups.front().leaving.empty());
  EXPECT_FALSE(check_device_move(model.survey(), model.map.devices.back().id, nth(0)));

  model.add_node();
  Survey seen = model.survey();
  seen.map.groups = plan_replicas(seen, assess(seen)).groups;
  seen.nodes[nth(0)].report->epoch = ++seen.map.epoch;
  std::vector<GroupCondition> groups = assess(seen);
  ASSERT_EQ(groups.front().replicas.size(), 3U);
  ReplicaCondition& added = groups.front().replicas.back();
  added.votes = added.in_sync = true;
  EXPECT_TRUE(plan_replicas(seen, groups).groups.front().is_leaving(2));
  added.corrupt = true;
  EXPECT_FALSE(plan_replicas(seen, groups).groups.front().is_leaving(2));
}

TEST(Planner, AMoveBetweenTheShardsOfADeviceCopiesFirst) {
  ModelCluster model(16, 3);
  model.add_node();
  model.add_node();
  model.settle();
  for (control::GroupEntry& group : model.map.groups) {
    for (control::ReplicaEntry& place : group.replicas) place.shard = 0;
  }
  model.copies_finish = false;
  model.settle();
  EXPECT_TRUE(std::ranges::any_of(model.map.groups, &control::GroupEntry::replaced));
  for (const GroupCondition& group : assess(model.survey())) EXPECT_EQ(group.whole_replicas(), 3U);
  model.copies_finish = true;
  model.settle();
  for (const control::GroupEntry& group : model.map.groups) EXPECT_EQ(group.replicas.size(), 3U);
}

}  // namespace
}  // namespace cairn::cluster
