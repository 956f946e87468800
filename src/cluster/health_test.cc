#include "cluster/health.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/testing/model_cluster.h"

namespace cairn::cluster {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

std::vector<std::string> codes_of(const Health& health) {
  std::vector<std::string> codes;
  codes.reserve(health.problems.size());
  for (const Problem& problem : health.problems) codes.push_back(problem.code);
  return codes;
}

TEST(Health, AvailableSpaceIsWhatFitsAfterReplication) {
  ModelCluster model = cluster_of(3);
  model.group_bytes = 0;
  Health health = health_of(model.survey());
  EXPECT_TRUE(health.healthy && health.settled);
  EXPECT_EQ(health.pools[0].capacity.total_bytes, 6 * kGiB);
  // Less a margin, because one shard gets more than its share of the chunks.
  EXPECT_LT(health.pools[0].capacity.available_bytes, 2 * kGiB);
  EXPECT_GT(health.pools[0].capacity.available_bytes, 2 * kGiB / 100 * 90);
  // Every group has a replica on the small node.
  ModelCluster uneven(32, 3);
  uneven.group_bytes = 0;
  uneven.add_node();
  uneven.add_node(2, kGiB / 4);
  uneven.settle();
  health = health_of(uneven.survey());
  EXPECT_LT(health.pools[0].capacity.available_bytes, kGiB / 2);
  EXPECT_GT(health.pools[0].capacity.available_bytes, kGiB / 2 / 100 * 80);
}

TEST(Health, SaysWhichNodeIsDownSinceWhenAndWhatToDo) {
  ModelCluster model = cluster_of(3);
  model.down[ModelCluster::node_id(1)] = seconds(90);
  const Health health = health_of(model.survey());
  EXPECT_FALSE(health.healthy);
  EXPECT_EQ(health.degraded_groups, 32U);
  ASSERT_THAT(codes_of(health), ElementsAre("groups_degraded", "node_down"));
  EXPECT_EQ(health.problems[1].since, seconds(90));
  EXPECT_THAT(health.problems[1].cure, HasSubstr("cairn node remove n1 --dead"));
}

TEST(Health, NamesTheLinkToANodeThatRunsAndDoesNotAdviseItsRemoval) {
  ModelCluster model = cluster_of(3);
  const Id128 silent = ModelCluster::node_id(2);
  model.down[silent] = seconds(90);
  Survey survey = model.survey();
  survey.nodes[ModelCluster::node_id(0)].report->link_faults = {{.peer = silent, .since = seconds(90)}};
  ASSERT_THAT(codes_of(health_of(survey)), ElementsAre("groups_degraded", "node_down"));
  survey.nodes[ModelCluster::node_id(1)].report->heard_from = {silent};
  const Health health = health_of(survey);
  ASSERT_THAT(codes_of(health), ElementsAre("groups_degraded", "node_down", "link_down"));
  EXPECT_THAT(health.problems[1].cure, testing::Not(HasSubstr("--dead")));
  EXPECT_THAT(health.problems[2].what, HasSubstr("node n0 can't call node n2"));
}

TEST(Health, DoesNotAdviseReplacingTheDevicesOfASlowNode) {
  Survey survey = cluster_of(3).survey();
  survey.nodes[ModelCluster::node_id(1)].report->shards[0].slow_latency = milliseconds(400);
  ASSERT_THAT(codes_of(health_of(survey)), ElementsAre("device_slow"));
  survey.nodes[ModelCluster::node_id(0)].report->link_faults = {
      {.peer = ModelCluster::node_id(1), .latency = milliseconds(400)}};
  EXPECT_THAT(codes_of(health_of(survey)), ElementsAre("node_slow"));
}

TEST(Health, IsNotHealthyWhileRequestsFailOrACopyIsBad) {
  using Change = void (*)(NodeReport&);
  for (const Change change :
       std::initializer_list<Change>{[](NodeReport& node) { node.shards[0].damaged_pages = 1; },
                                     [](NodeReport& node) { node.shards[0].used_bytes = node.shards[0].total_bytes; },
                                     [](NodeReport& node) { node.not_serving = "no quorum"; },
                                     [](NodeReport& node) { node.link_faults = {{.peer = ModelCluster::node_id(1)}}; },
                                     [](NodeReport& node) { node.alarms = {{.code = "alarm"}}; }}) {
    Survey survey = cluster_of(3).survey();
    change(*survey.nodes[ModelCluster::node_id(0)].report);
    const Health health = health_of(survey);
    ASSERT_EQ(health.problems.size(), 1U);
    EXPECT_FALSE(health.healthy) << health.problems[0].code;
  }
}

TEST(Health, NamesTheNodesThatAQuorumNeeds) {
  ModelCluster model = cluster_of(3);
  model.down = {{ModelCluster::node_id(0), seconds(5)}, {ModelCluster::node_id(2), seconds(9)}};
  const Health health = health_of(model.survey());
  ASSERT_THAT(codes_of(health), ElementsAre("groups_unavailable", "rebuild_paused", "node_down", "node_down"));
  EXPECT_THAT(health.problems[0].cure, HasSubstr("n0, n2"));
  EXPECT_EQ(health.pools[0].capacity.available_bytes, 0U);
}

TEST(Health, AClusterOfOneAsksForNodes) {
  const Health health = health_of(cluster_of(1).survey());
  ASSERT_THAT(codes_of(health), ElementsAre("groups_degraded"));
  EXPECT_THAT(health.problems[0].cure, HasSubstr("add 2 nodes"));
}

TEST(Health, ClocksAndEtcdAreReportedAndEndangerNoData) {
  Survey survey = cluster_of(3).survey();
  survey.nodes[ModelCluster::node_id(2)].clock_offset = seconds(-600);
  survey.etcd.problem = "no leader";
  const Health health = health_of(survey);
  EXPECT_TRUE(health.healthy);
  ASSERT_THAT(codes_of(health), ElementsAre("clock_skew", "etcd_unavailable"));
  EXPECT_THAT(health.problems[0].what, HasSubstr("node n2 is 10m behind"));
  survey.nodes[ModelCluster::node_id(2)].clock_offset = seconds(-3600);
  EXPECT_FALSE(health_of(survey).healthy);
}

TEST(Health, BelievesTheLeaderWithTheHighestTerm) {
  Survey survey = cluster_of(3, 1).survey();
  const Id128 leader = *assess(survey).front().leader;
  survey.nodes[leader].report->replicas.front().term = 5;
  const ReplicaCondition other = assess(survey).front().replicas.back();
  survey.nodes[other.node].report->replicas.push_back({.member = other.member, .leads = true, .term = 4});
  EXPECT_EQ(assess(survey).front().leader, leader);
}

TEST(NodeReport, SurvivesItsEncoding) {
  Survey survey = cluster_of(3).survey();
  NodeReport report = *survey.nodes.begin()->second.report;
  report.shards.front().problem = "not UTF-8: \xff";
  report.shards.front().failed_for = seconds(7);
  report.shards.front().hangs = report.demoted = true;
  report.shards.front().slow_latency = milliseconds(70);
  report.link_faults = {{ModelCluster::node_id(1), seconds(4), milliseconds(90), "192.0.2.9"}};
  report.heard_from = {ModelCluster::node_id(2)};
  report.not_serving = "no quorum";
  report.alarms = {{"code", "what", "danger", "cure", true, seconds(3)}};
  report.copied_bytes = 9;
  report.copying_for = seconds(2);
  EXPECT_TRUE(NodeReport::decode(report.encode()).value() == report);
  EXPECT_EQ(NodeReport::decode(report.encode().substr(1)).code(), Errc::corrupt);
}

}  // namespace
}  // namespace cairn::cluster
