// Coded pools in the model cluster: where their positions go, and what health says.
#include "cluster/sets/set_planner.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/rng.h"
#include "cluster/health.h"
#include "cluster/recovery/losses.h"
#include "cluster/recovery/write_off.h"
#include "cluster/sets/set_conditions.h"
#include "cluster/testing/model_cluster.h"
#include "control/pool_names.h"
#include "control/sets.h"

namespace cairn::cluster {
namespace {

constexpr control::ErasureCode kFourPlusTwo{.data = 4, .parity = 2};

ModelCluster coded_cluster(uint32_t nodes, uint32_t devices_each = 1) {
  ModelCluster model = cluster_of(nodes, 4);
  for (uint32_t number = 0; number < nodes * (devices_each - 1); ++number) model.add_device(number % nodes);
  model.pool_bytes = 64 * kMiB;
  model.settle();
  EXPECT_EQ(model.apply(create_pool(model.survey(), "ec", {.code = kFourPlusTwo})), Errc::ok);
  model.settle();
  return model;
}

Tolerance tolerance_of_coded(const ModelCluster& model) {
  const Health health = health_of(model.survey());
  return std::ranges::find(health.pools, "ec", &PoolSummary::name)->tolerance;
}

uint32_t positions_on(const ModelCluster& model, const Id128& node) {
  uint32_t count = 0;
  for (const Set set : sets_of(model.map)) {
    for (const engine::GroupId id : set) count += model.map.locate(id)->node == node ? 1 : 0;
  }
  return count;
}

void expect_spread(const ModelCluster& model, uint32_t most_on_node) {
  for (const Set set : sets_of(model.map)) {
    std::map<Id128, uint32_t> held;
    for (const engine::GroupId id : set) {
      EXPECT_EQ(model.map.groups[id.value].replicas.size(), 1U);
      EXPECT_LE(++held[model.map.locate(id)->node], most_on_node);
      EXPECT_EQ(++held[model.map.locate(id)->device], 1U);
    }
  }
  EXPECT_TRUE(health_of(model.survey()).settled);
}

TEST(CodedPools, ARuleThatCannotBeMetIsRefusedWithTheReason) {
  ModelCluster model = cluster_of(5, 4);
  const Result<MapChange> refused = create_pool(model.survey(), "ec", {.code = kFourPlusTwo});
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().message(), testing::HasSubstr("pool 'ec'"));
}

TEST(CodedPools, TheIndexAndTheSystemGroupSurviveAsMuchAsTheData) {
  ModelCluster model = coded_cluster(6);
  expect_spread(model, 1);
  EXPECT_EQ(model.map.groups.front().replicas.size(), 5U);
  for (uint32_t lost = 0; lost <= 2; ++lost) {
    EXPECT_EQ(tolerance_of_coded(model).failures, 2 - lost);
    model.down[ModelCluster::node_id(lost)] = seconds(20);
  }
  EXPECT_THAT(health_of(model.survey()).problems,
              testing::Contains(testing::Field(&Problem::code, "sets_unavailable")));
}

TEST(CodedPools, ARemovedPoolIsNotUnavailable) {
  ModelCluster model = coded_cluster(6);
  for (uint32_t lost = 0; lost <= 2; ++lost) model.down[ModelCluster::node_id(lost)] = seconds(20);
  Survey survey = model.survey();
  const uint32_t before = health_of(survey).unavailable_groups;
  for (control::PoolEntry& pool : survey.map.pools) pool.removed = static_cast<bool>(pool.code);
  const Health health = health_of(survey);
  EXPECT_LT(health.unavailable_groups, before);
  EXPECT_THAT(health.problems, testing::Not(testing::Contains(testing::Field(&Problem::code, "sets_unavailable"))));

  for (control::PoolEntry& pool : survey.map.pools) pool.removed = true;
  for (auto& [id, node] : survey.nodes) {
    if (!node.report) continue;
    for (auto& replica : node.report->replicas) replica.leads = false;
  }
  const std::vector<Problem> problems = health_of(survey).problems;
  EXPECT_THAT(problems, testing::Not(testing::Contains(testing::Field(&Problem::code, "groups_unavailable"))));
  const auto unused = std::ranges::find(problems, "unused_groups_down", &Problem::code);
  ASSERT_TRUE(unused != problems.end());
  EXPECT_THAT(unused->cure, testing::HasSubstr("cairn cluster recover"));
}

TEST(CodedPools, AnUnavailableIndexOrSystemGroupBlocksThePool) {
  Survey survey = coded_cluster(6).survey();
  const auto blocker_without = [&](engine::GroupId group) {
    for (auto& [id, node] : survey.nodes) {
      for (ReplicaReport& replica : node.report->replicas) replica.leads &= replica.group != group.value;
    }
    return health_of(survey).pools.back().tolerance.blocked_by;
  };
  EXPECT_FALSE(health_of(survey).pools.back().tolerance.blocked_by);
  EXPECT_EQ(blocker_without(survey.map.pools[survey.map.pools.back().index_pool.value].groups.back()),
            Tolerance::Limit::index);
  EXPECT_EQ(blocker_without(control::kSystemGroup), Tolerance::Limit::system_group);
}

TEST(CodedPools, StoredBytesDoNotFallWithANode) {
  Survey survey = coded_cluster(6).survey();
  for (auto& [id, node] : survey.nodes) {
    for (ReplicaReport& replica : node.report->replicas) replica.bytes = 4096;
  }
  const uint64_t stored = health_of(survey).pools.back().stored_bytes;
  ASSERT_GT(stored, 0U);
  survey.nodes.begin()->second = {};
  EXPECT_EQ(health_of(survey).pools.back().stored_bytes, stored);
}

TEST(CodedPools, AvailableSpaceIsThatOfReplicasWhileOnlyKPositionsWork) {
  ModelCluster model = coded_cluster(6);
  const auto available = [&](const std::string& pool) {
    const Health health = health_of(model.survey());
    return std::ranges::find(health.pools, pool, &PoolSummary::name)->capacity.available_bytes;
  };
  model.down[ModelCluster::node_id(0)] = seconds(20);
  EXPECT_GT(available("ec"), available("ec.index"));
  model.down[ModelCluster::node_id(1)] = seconds(20);
  EXPECT_GT(available("ec"), 0U);
  EXPECT_EQ(available("ec"), available("ec.index"));
}

TEST(CodedPools, AWeakerIndexLimitsTheTolerance) {
  ModelCluster model = coded_cluster(6);
  ASSERT_EQ(model.apply(change_pool(model.survey(), "ec.index", {.replicas = 3})), Errc::ok);
  model.settle();
  EXPECT_EQ(tolerance_of_coded(model).failures, 1U);
  EXPECT_EQ(tolerance_of_coded(model).limit, Tolerance::Limit::index);
}

TEST(CodedPools, AWipedDeviceDoesNotCountInTheTolerance) {
  Survey survey = coded_cluster(6).survey();
  const control::DeviceEntry& device = survey.map.devices.front();
  survey.nodes.at(device.node).report->alarms = {{.code = kWipeAlarm, .device = device.id.to_string().substr(0, 8)}};
  const Health health = health_of(survey);
  EXPECT_EQ(health.pools.front().tolerance.failures, 0U);
  EXPECT_EQ(health.pools.back().tolerance.failures, 1U);
  EXPECT_EQ(health.pools.back().tolerance.limit, Tolerance::Limit::data);
}

TEST(CodedPools, AWipedDeviceDoesNotMakeAbsentFragmentsDispensable) {
  ModelCluster model = coded_cluster(6);
  const Id128 absent = ModelCluster::node_id(5);
  model.down[absent] = seconds(60);
  Survey survey = model.survey();
  for (const size_t number : {0U, 1U}) {
    EXPECT_TRUE(check_dispensable(survey, absent));
    const control::DeviceEntry& device = survey.map.devices[number];
    survey.nodes.at(device.node).report->alarms = {{.code = kWipeAlarm, .device = device.id.to_string().substr(0, 8)}};
  }
  EXPECT_FALSE(check_dispensable(survey, absent));
  EXPECT_EQ(pools_losing_fragments(losses_of(survey, {}, {absent})).size(), 1U);
}

TEST(CodedPools, AMoveToAWipedDeviceKeepsASourceThatIsNeeded) {
  ModelCluster model = coded_cluster(6);
  model.add_device(0);
  const control::DeviceEntry target = model.map.devices.back();
  const Set set = sets_of(model.map).front();
  const engine::GroupId id =
      *std::ranges::find(set, target.node, [&](engine::GroupId one) { return model.map.locate(one)->node; });
  const control::ReplicaEntry from = model.map.groups[id.value].replicas.front();
  const control::ReplicaEntry to{.device = target.id};
  control::replace_position(model.map, id, to, from);
  ++model.map.epoch;
  const auto planned_holders = [&] {
    Survey survey = model.survey();
    survey.nodes.at(target.node).report->alarms = {{.code = kWipeAlarm, .device = target.id.to_string().substr(0, 8)}};
    control::ClusterMap next = survey.map;
    (void)plan_sets(survey, assess(survey), next);
    return next.groups[id.value].replicas;
  };
  model.down[ModelCluster::node_id(4)] = seconds(20);
  EXPECT_THAT(planned_holders(), testing::ElementsAre(to));
  model.down[ModelCluster::node_id(5)] = seconds(20);
  EXPECT_THAT(planned_holders(), testing::ElementsAre(from, to));
}

TEST(CodedPools, NewVotersCountOnlyWhenTheirMembershipIsCommitted) {
  Survey survey = coded_cluster(6).survey();
  for (auto& [id, node] : survey.nodes) {
    for (ReplicaReport& replica : node.report->replicas) {
      if (replica.group == 0) replica.earlier_voters.assign(replica.voters.begin(), replica.voters.begin() + 3);
    }
  }
  EXPECT_EQ(health_of(survey).pools.back().tolerance.failures, 1U);
}

TEST(CodedPools, AStorageClassIsLimitedByThePoolOfTheBuckets) {
  ModelCluster model = coded_cluster(6);
  ASSERT_EQ(model.apply(change_pool(model.survey(), "ec", {.storage_classes = std::vector<std::string>{"COLD"}})),
            Errc::ok);
  EXPECT_EQ(tolerance_of_coded(model).failures, 1U);
  EXPECT_THAT(health_of(model.survey()).advice, testing::Contains(testing::HasSubstr("pool set default --replicas 5")));
}

TEST(CodedPools, ThreeNodesHoldTwoFragmentsEach) {
  const ModelCluster model = coded_cluster(3, 2);
  expect_spread(model, 2);
  EXPECT_EQ(tolerance_of_coded(model).failures, 1U);
}

TEST(CodedPools, ANodeThatIsOutLosesItsPositionsAndRaisesTheEpochsOfTheirSets) {
  ModelCluster model = coded_cluster(7);
  const Id128 lost = ModelCluster::node_id(3);
  model.down[lost] = seconds(20);
  model.settle();
  ASSERT_GT(positions_on(model, lost), 0U);
  model.down[lost] = seconds(7200);
  model.copies_finish = false;
  model.settle();
  EXPECT_EQ(positions_on(model, lost), 0U);
  for (const Set set : sets_of(model.map)) {
    for (const engine::GroupId one : set) {
      for (const engine::GroupId other : set)
        EXPECT_GE(model.map.groups[other.value].epoch, model.map.groups[one.value].placed);
    }
  }
  EXPECT_EQ(tolerance_of_coded(model).failures, 1U);
}

TEST(CodedPools, NoPositionIsReplacedWhileFewerThanKAreReadable) {
  ModelCluster model = coded_cluster(9);
  const Set set = sets_of(model.map).front();
  const std::vector<engine::GroupId> ids(set.begin(), set.end());
  for (size_t i = 0; i < 3; ++i) model.failed[model.map.locate(ids[i])->device] = seconds(7200);
  const control::ClusterMap before = model.map;
  model.settle();
  for (const engine::GroupId id : ids) EXPECT_EQ(model.map.groups[id.value].replicas, before.groups[id.value].replicas);

  const Id128 given_up = model.map.locate(ids.front())->device;
  const control::ClusterMap next =
      abandon_positions(model.survey(), {given_up}, {model.map.groups[ids.front().value].pool}).value_or(model.map);
  EXPECT_NE(next.locate(ids.front())->device, given_up);
}

TEST(CodedPools, AnySequenceOfGrowthAndDrainsEndsWithSpreadSets) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    SCOPED_TRACE(seed);
    SeededRng rng(seed);
    ModelCluster model = coded_cluster(6);
    for (int event = 0; event < 6; ++event) {
      const auto node = static_cast<uint32_t>(rng.below(model.map.nodes.size()));
      const uint64_t kind = rng.below(3);
      if (kind == 0) model.add_node(1 + static_cast<uint32_t>(rng.below(3)), (1 + rng.below(3)) * kGiB);
      if (kind == 1) model.add_device(node, 1);
      if (kind == 2 && check_departure(model.survey(), ModelCluster::node_id(node), Departure::drain))
        model.map.nodes[node].draining = true;
      for (uint64_t steps = rng.below(4); steps > 0; --steps) model.step();
    }
    model.settle();
    expect_spread(model, 1);
    for (const control::NodeEntry& node : model.map.nodes) EXPECT_EQ(positions_on(model, node.id) == 0, node.draining);
  }
}

TEST(CodedPools, AMoveWithoutAPlaceDoesNotCountAsCopying) {
  ModelCluster model = coded_cluster(6);
  model.map.devices.back().draining = true;
  model.settle();
  const Health health = health_of(model.survey());
  EXPECT_GT(health.groups_without_place, 0U);
  EXPECT_EQ(health.copying_groups, 0U);
  EXPECT_EQ(health.bytes_to_copy, 0U);
  model.add_device(5);
  EXPECT_GT(health_of(model.survey()).copying_groups, 0U);
}

TEST(CodedPools, AHolderThatIsAbsentDuringItsDrainStaysUntilItIsWrittenOff) {
  for (const bool whole_node : {false, true}) {
    ModelCluster model = coded_cluster(7);
    const Id128 owner = whole_node ? model.map.devices.back().node : model.map.devices.back().id;
    const uint32_t held = model.replicas_on(owner);
    model.copies_finish = false;
    model.map.devices.back().draining = true;
    if (whole_node) ASSERT_TRUE(set_departure(model.map, owner, Departure::remove));
    model.step();
    (whole_node ? model.down : model.failed)[owner] = seconds(2);
    model.settle();
    EXPECT_EQ(model.replicas_on(owner), held);
    EXPECT_FALSE(check_written_off(model.survey(), {owner}));

    model.map = plan_write_off(model.survey(), {owner}, false).value_or(model.map);
    EXPECT_TRUE(model.map.check());
    EXPECT_TRUE(check_written_off(model.survey(), {owner}));
  }
}

TEST(CodedPools, TheLossOfAConvertedBucketsIndexNamesItsDataPool) {
  ModelCluster model = coded_cluster(6);
  ASSERT_EQ(model.apply(create_pool(model.survey(), "scratch", {.replicas = 1})), Errc::ok);
  const control::PoolId coded = *control::pool_named(model.map, "ec");
  const control::GroupEntry& lost = model.map.groups.back();
  const Id128 device = lost.replicas.front().device;
  model.failed[device] = seconds(20);
  Survey survey = model.survey();
  EXPECT_FALSE(losses_without(survey, device)->contains({coded, GroupRecovery::Loss::index}));
  survey.bucket_indexes[coded] = {lost.pool};
  EXPECT_TRUE(losses_without(survey, device)->contains({coded, GroupRecovery::Loss::index}));
}

TEST(CodedPools, TheLossOfAnyIndexNamesAPoolThatHasOrHadAStorageClass) {
  ModelCluster model = coded_cluster(6);
  ASSERT_EQ(model.apply(create_pool(model.survey(), "scratch", {.replicas = 1})), Errc::ok);
  for (const auto& classes : {std::vector<std::string>{"COLD"}, std::vector<std::string>()}) {
    model.failed.clear();
    ASSERT_EQ(model.apply(change_pool(model.survey(), "ec", {.storage_classes = classes})), Errc::ok);
    const control::GroupEntry& lost = model.map.groups.back();
    model.failed[lost.replicas.front().device] = seconds(20);
    Survey survey = model.survey();
    survey.bucket_indexes[lost.pool] = {lost.pool};
    EXPECT_TRUE(losses_without(survey, lost.replicas.front().device)
                    ->contains({*control::pool_named(model.map, "ec"), GroupRecovery::Loss::index}));
  }
}

}  // namespace
}  // namespace cairn::cluster
