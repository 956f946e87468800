#include "cluster/maintenance.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/testing/model_cluster.h"

namespace cairn::cluster {
namespace {

class MaintenanceTest : public testing::Test {
 protected:
  void form(uint32_t nodes, uint32_t replicas = 3) { model_ = cluster_of(nodes, 8, replicas); }
  Result<MapChange> begin(uint32_t node) const {
    return begin_maintenance(model_.survey(), model_.map.nodes[node], seconds(3600));
  }
  std::string refusal(uint32_t node) const {
    const auto change = begin(node);
    return change ? "" : change.error().message();
  }
  void add_pool(const PoolRule& rule) { ASSERT_EQ(model_.apply(create_pool(model_.survey(), "p", rule)), Errc::ok); }

  ModelCluster model_{1, 1};
  const Id128 first_ = ModelCluster::node_id(0);
};

TEST_F(MaintenanceTest, SuspendsRebuildsUntilItExpires) {
  form(4);
  add_pool({.code = control::ErasureCode{2, 1}});
  model_.settle();
  const uint32_t replicas = model_.replicas_on(first_);
  ASSERT_EQ(model_.apply(begin(0)), Errc::ok);
  EXPECT_EQ(*control::ClusterMap::decode(model_.map.encode()), model_.map);
  model_.down[first_] = seconds(3599);
  model_.unix_s = 3599;
  model_.settle();
  EXPECT_EQ(model_.replicas_on(first_), replicas);
  model_.unix_s = 3600;
  model_.settle();
  EXPECT_EQ(model_.replicas_on(first_), 0U);
}

TEST_F(MaintenanceTest, DoesNotRelyOnAWipedDevice) {
  form(3);
  Survey survey = model_.survey();
  ASSERT_TRUE(begin_maintenance(survey, survey.map.nodes.front(), seconds(60)));
  const control::DeviceEntry& device = survey.map.devices.back();
  survey.nodes.at(device.node).report->alarms = {{.code = kWipeAlarm, .device = device.id.to_string().substr(0, 8)}};
  EXPECT_EQ(begin_maintenance(survey, survey.map.nodes.front(), seconds(60)).code(), Errc::condition_failed);
}

TEST_F(MaintenanceTest, ADrainNamesTheStoppedNodeOnceNothingElseIsLeft) {
  const auto waits = testing::Contains(testing::Field(&Problem::what, testing::HasSubstr("n3 waits for node n0")));
  form(4);
  model_.settle();
  ASSERT_EQ(model_.apply(begin(0)), Errc::ok);
  model_.down[first_] = seconds(60);
  model_.map.devices.back().draining = true;
  model_.add_device(3);
  EXPECT_THAT(health_of(model_.survey()).problems, testing::Not(waits));
  model_.settle();
  EXPECT_THAT(health_of(model_.survey()).problems, waits);
  model_.down.clear();
  EXPECT_THAT(health_of(model_.survey()).problems, testing::Not(waits));
}

TEST_F(MaintenanceTest, ADrainIsOnlyDelayedByANodeThatIsDownWithoutMaintenance) {
  form(4);
  model_.settle();
  model_.down[first_] = seconds(60);
  model_.map.devices.back().draining = true;
  model_.add_device(3);
  model_.settle();
  EXPECT_THAT(health_of(model_.survey()).problems, testing::Contains(testing::Field(&Problem::code, "drain_delayed")));
}

TEST_F(MaintenanceTest, AMoveWithinANodeCountsAsOneVote) {
  form(3);
  Survey survey = model_.survey();
  control::GroupEntry& entry = survey.map.groups[1];
  const std::vector<uint32_t> voters = entry.members;
  entry.replaced = voters.front();
  entry.replicas.push_back({.device = entry.replicas.front().device, .shard = 1 - entry.replicas.front().shard});
  entry.members.push_back(++entry.last_member);
  const control::NodeEntry& node = *survey.map.find_node(survey.map.locate(entry.replicas.front())->node);
  const auto expect_failures = [&](uint32_t failures, const char* stage) {
    EXPECT_EQ(tolerance_of(control::Topology(survey.map), assess(survey), control::kDefaultPool, {}).failures, failures)
        << stage;
    EXPECT_EQ(begin_maintenance(survey, node, seconds(60)).has_value(), failures > 0) << stage;
    Survey without_etcd = survey;
    without_etcd.etcd = {.problem = "no leader", .failed_for = seconds(60)};
    // A replica that is being copied is not in sync.
    if (assess(survey)[1].replicas.back().in_sync) EXPECT_EQ(health_of(without_etcd).healthy, failures > 0) << stage;
  };
  expect_failures(1, "copying");
  auto& reports = survey.nodes.at(*assess(survey)[1].leader).report->replicas;
  ReplicaReport& leader = *std::ranges::find(reports, 1U, &ReplicaReport::group);
  leader.voters = leader.in_sync = entry.members;
  leader.earlier_voters = voters;
  expect_failures(1, "ready");
  entry.leaving = {entry.replaced};
  expect_failures(1, "swapping");
  leader.earlier_voters.clear();
  expect_failures(0, "four voters");
}

TEST_F(MaintenanceTest, OtherNodesAreStillRebuilt) {
  form(4);
  ASSERT_EQ(model_.apply(begin(0)), Errc::ok);
  model_.down[ModelCluster::node_id(1)] = seconds(600);
  EXPECT_THAT(health_of(model_.survey()).problems,
              testing::Contains(testing::Field(&Problem::danger, testing::StartsWith("do not stop it now"))));
  model_.settle();
  EXPECT_EQ(model_.replicas_on(ModelCluster::node_id(1)), 0U);
}

TEST_F(MaintenanceTest, AFailedDiskOfTheRunningNodeIsRebuilt) {
  form(4);
  add_pool({.code = control::ErasureCode{2, 1}});
  model_.settle();
  const Id128 disk = model_.map.devices.front().id;
  ASSERT_EQ(model_.apply(begin(0)), Errc::ok);
  model_.failed[disk] = seconds(599);
  model_.settle();
  EXPECT_GT(model_.replicas_on(disk), 0U);
  model_.failed[disk] = seconds(600);
  model_.settle();
  EXPECT_EQ(model_.replicas_on(disk), 0U);
}

TEST_F(MaintenanceTest, CountsOtherNodesInMaintenanceAsStopped) {
  form(3);
  const auto concurrent = begin(1);
  ASSERT_EQ(model_.apply(begin(0)), Errc::ok);
  EXPECT_EQ((*concurrent)(model_.map).code(), Errc::busy);
  EXPECT_THAT(refusal(1), testing::HasSubstr("cairn node maintenance n0 --stop"));
  EXPECT_EQ(refusal(0), "");
  ASSERT_EQ(model_.apply(end_maintenance(first_)), Errc::ok);
  EXPECT_EQ(refusal(1), "");
}

TEST_F(MaintenanceTest, RefusesForAPoolWithTwoReplicas) {
  form(3);
  add_pool({.replicas = 2});
  EXPECT_THAT(refusal(0), testing::StartsWith("without node n0, data of pool 'p' would be unavailable;"));
}

TEST_F(MaintenanceTest, RefusesForACodedPool) {
  form(5, 5);
  add_pool({.code = control::ErasureCode{4, 1}});
  ASSERT_EQ(model_.apply(begin(0)), Errc::ok);
  EXPECT_THAT(refusal(1), testing::StartsWith("without node n1, data of pool 'p' would be unavailable;"));
}

TEST_F(MaintenanceTest, RefusesForTheQuorumOfEtcd) {
  form(3);
  model_.etcd_fails.insert(first_);
  EXPECT_THAT(refusal(1), testing::StartsWith("without node n1, etcd would have no quorum;"));
  EXPECT_EQ(refusal(0), "");
}

TEST_F(MaintenanceTest, RefusesWhileALinkBetweenTheOthersIsCut) {
  form(3);
  Survey survey = model_.survey();
  survey.nodes.at(first_).report->link_faults.push_back({.peer = ModelCluster::node_id(1)});
  const auto refused = begin_maintenance(survey, survey.map.nodes[2], seconds(60));
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().message(), testing::HasSubstr("node n0 can't call node n1; repair"));
  for (const size_t end : {0, 1}) EXPECT_TRUE(begin_maintenance(survey, survey.map.nodes[end], seconds(60)));
}

TEST_F(MaintenanceTest, EndsWithARemovalOrAfterAWrongClock) {
  form(4);
  model_.unix_s = 100'000'000;
  ASSERT_EQ(model_.apply(begin(0)), Errc::ok);
  Survey survey = model_.survey();
  EXPECT_FALSE(expire_maintenance(survey));
  survey.unix_s = 0;
  EXPECT_TRUE(expire_maintenance(survey));
  ASSERT_TRUE(set_departure(model_.map, first_, Departure::remove));
  EXPECT_TRUE(expire_maintenance(model_.survey()));
}

}  // namespace
}  // namespace cairn::cluster
