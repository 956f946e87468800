#include "cluster/health.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/health/election_watch.h"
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

Problem problem_in(const Survey& survey, std::string_view code) {
  const Health health = health_of(survey);
  const auto found = std::ranges::find(health.problems, code, &Problem::code);
  EXPECT_NE(found, health.problems.end()) << code;
  return found == health.problems.end() ? Problem() : *found;
}

// Of three nodes, n2 led the only group and sends no report. The others have not elected a leader yet.
Survey survey_of_election(Duration silent_for) {
  Survey survey = cluster_of(3, 1).survey();
  const GroupCondition group = assess(survey).front();
  LogReport log{.last = {2, 9}};
  log.members.voters = {raft::MemberId(1), raft::MemberId(2), raft::MemberId(3)};
  for (const ReplicaCondition& replica : group.replicas)
    survey.nodes[replica.node].report->replicas = {{.member = replica.member, .log = log}};
  survey.nodes[ModelCluster::node_id(2)] = {.silent_for = silent_for};
  return survey;
}

TEST(Health, IsNotSettledUntilTheMapHasTheWidthsOfVolumes) {
  Survey survey = cluster_of(3).survey();
  NodeReport& manager = *survey.nodes.at(ModelCluster::node_id(1)).report;
  for (const uint64_t epoch : {UINT64_MAX, survey.map.epoch + 1, survey.map.epoch}) {
    manager.widths_epoch = epoch;
    EXPECT_EQ(NodeReport::decode(manager.encode())->widths_epoch, epoch);
    EXPECT_TRUE(health_of(survey).healthy);
    EXPECT_EQ(health_of(survey).settled, epoch == survey.map.epoch);
  }
}

TEST(Health, IsNotSettledWhileANewNodeHasYetToRespond) {
  ModelCluster model = cluster_of(3);
  model.add_node();
  Survey survey = model.survey();
  NodeObservation& joined = survey.nodes.at(survey.map.nodes.back().id);
  joined = {.state = NodeState::suspect};
  EXPECT_FALSE(health_of(survey).settled);
  joined = {.state = NodeState::down, .silent_for = seconds(20)};
  EXPECT_TRUE(health_of(survey).settled);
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

TEST(Health, CountsTheDevicesOfOneDiskAsOneFailureDomain) {
  ModelCluster model(4, 3);
  model.copies_locally = true;
  model.map.pools.front().domain = control::FailureDomain::device;
  const std::string first = model.add_device(0).to_string().substr(0, 8);
  const std::string second = model.add_device(0).to_string().substr(0, 8);
  model.settle();
  Survey survey = model.survey();
  ASSERT_EQ(health_of(survey).pools.front().tolerance.failures, 1U);
  survey.nodes.begin()->second.report->alarms = {{.code = kSharedDiskAlarm, .device = first + "," + second}};
  EXPECT_EQ(health_of(survey).pools.front().tolerance.failures, 0U);
  EXPECT_THAT(codes_of(health_of(survey)), testing::Contains(kSharedDiskAlarm));
  survey.map.pools.front().domain = control::FailureDomain::node;
  EXPECT_THAT(codes_of(health_of(survey)), testing::Not(testing::Contains(kSharedDiskAlarm)));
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
  EXPECT_THAT(health.problems[1].cure, testing::ContainsRegex("start a node from them.*if it is lost"));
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

TEST(Health, WaitsOnlyForElectionsThatCanSucceed) {
  const Survey led = cluster_of(3, 1).survey();
  const Id128 leader = *assess(led).front().leader;
  Survey electing = led;
  electing.nodes[leader].report->replicas.front().leads = false;
  Survey probing = led;
  probing.nodes[leader].report->replicas.front().in_sync.pop_back();
  ElectionWatch watch;
  EXPECT_FALSE(watch.should_wait(probing));
  EXPECT_TRUE(watch.should_wait(electing));
  EXPECT_FALSE(health_of(electing).healthy);
  EXPECT_TRUE(watch.should_wait(probing));
  EXPECT_FALSE(watch.should_wait(led));
  Survey degraded = survey_of_election(seconds(1));
  EXPECT_TRUE(watch.should_wait(degraded));
  degraded.nodes[ModelCluster::node_id(1)] = {};
  EXPECT_FALSE(watch.should_wait(degraded));
  degraded = led;
  degraded.nodes[ModelCluster::node_id(leader == ModelCluster::node_id(1) ? 2 : 1)] = {};
  EXPECT_FALSE(watch.should_wait(degraded));
}

TEST(Health, AdvisesNoRecoveryDuringAnElection) {
  for (const Duration silent_for : {Duration{}, seconds(1)}) {
    Survey survey = survey_of_election(silent_for);
    survey.etcd = {.problem = "no leader", .failed_for = seconds(1)};
    EXPECT_THAT(problem_in(survey, "node_down").cure, testing::EndsWith("cairn node remove n2 --dead"));
    EXPECT_THAT(problem_in(survey, "groups_unavailable").cure, HasSubstr("wait for the election"));
  }
  EXPECT_THAT(problem_in(survey_of_election(seconds(60)), "node_down").cure, HasSubstr("cairn cluster recover"));
}

TEST(Health, AdvisesRecoveryIfAQuorumNeedsANodeThatOnlyRespondsToPings) {
  using Change = void (*)(Survey&, NodeReport&);
  for (const Change change : std::initializer_list<Change>{
           [](Survey&, NodeReport& other) { other.shards[0].problem = other.shards[1].problem = "io_error"; },
           [](Survey&, NodeReport& other) { other.replicas[0].log->abstains = true; },
           [](Survey& survey, NodeReport&) { survey.etcd = {.problem = "no leader", .failed_for = seconds(60)}; }}) {
    Survey survey = survey_of_election({});
    change(survey, *survey.nodes[ModelCluster::node_id(1)].report);
    const Problem problem = problem_in(survey, "node_down");
    EXPECT_THAT(problem.cure, testing::EndsWith("if it is lost: cairn cluster recover"));
    EXPECT_EQ(problem.danger, "one replica is missing in 1 group");
  }
}

TEST(Health, PromisesARebuildIfANodeIsSpare) {
  ModelCluster model = cluster_of(4);
  model.down[ModelCluster::node_id(1)] = seconds(90);
  EXPECT_THAT(problem_in(model.survey(), "node_down").danger, HasSubstr("after 10m it is rebuilt on another node"));
}

TEST(Health, PromisesNoRebuildOfAnOnlyCopy) {
  ModelCluster unreplicated = cluster_of(3, 16, 1);
  unreplicated.down[ModelCluster::node_id(2)] = seconds(90);
  EXPECT_EQ(
      problem_in(unreplicated.survey(), "node_down").danger,
      "the node has the only copy of some data in 'default', which can't be rebuilt, and which its removal discards");

  ModelCluster mixed = cluster_of(3, 16);
  ASSERT_EQ(mixed.apply(create_pool(mixed.survey(), "scratch", {.replicas = 1})), Errc::ok);
  mixed.settle();
  mixed.down = unreplicated.down;
  const Problem problem = problem_in(mixed.survey(), "node_down");
  const auto replicated = std::ranges::count(mixed.map.groups, control::kDefaultPool, &control::GroupEntry::pool);
  EXPECT_THAT(problem.danger,
              HasSubstr("missing in " + std::to_string(replicated) + " groups; no other node can take it over"));
  EXPECT_THAT(problem.danger, HasSubstr("'scratch', which can't be rebuilt"));
  EXPECT_THAT(problem.cure, HasSubstr("cairn node remove n2 --dead"));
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

TEST(Health, ADrainingNodeCountsItsDroppedCopiesAsReplicas) {
  Survey survey = cluster_of(3, 1).survey();
  survey.nodes[survey.map.nodes.front().id].report->dropped.resize(2);
  EXPECT_EQ(health_of(survey).nodes.front().replicas, 1U);
  survey.map.nodes.front().draining = true;
  EXPECT_EQ(health_of(survey).nodes.front().replicas, 3U);
}

TEST(Health, MirrorsThatHaveFormedAClusterLackNodesAndNotRoom) {
  ModelCluster model = cluster_of(1, 8);
  for (int device = 0; device < 2; ++device) model.add_device(0);
  model.map.pools.front().domain = control::FailureDomain::device;
  model.settle();
  set_cluster_replicas(model.map, 3);
  EXPECT_THAT(problem_in(model.survey(), "no_place").what, HasSubstr("need 3 nodes, and have only 1"));
  EXPECT_EQ(health_of(model.survey()).copying_groups, 0U);
}

// One node with three replicas on three devices.
ModelCluster mirrored_node() {
  ModelCluster model = cluster_of(1, 8);
  for (int device = 0; device < 2; ++device) model.add_device(0);
  model.map.pools.front().domain = control::FailureDomain::device;
  model.settle();
  return model;
}

TEST(Health, IsNotHealthyUntilMirrorsAreSpreadOverNewNodes) {
  ModelCluster model = mirrored_node();
  model.copies_locally = true;
  set_cluster_replicas(model.map, 3);
  EXPECT_TRUE(health_of(model.survey()).healthy);
  model.add_node();
  model.add_node();
  EXPECT_FALSE(health_of(model.survey()).healthy);
  model.step();
  EXPECT_FALSE(health_of(model.survey()).healthy);
  model.settle();
  EXPECT_TRUE(health_of(model.survey()).healthy);
}

TEST(Health, IsNotHealthyIfEtcdFailsAtAnyStepOfSpreadingMirrors) {
  ModelCluster model = mirrored_node();
  model.copies_locally = true;
  set_cluster_replicas(model.map, 3);
  model.add_node();
  model.add_node();
  const auto without_etcd = [&] {
    Survey survey = model.survey();
    survey.etcd = {.problem = "no leader", .failed_for = seconds(60)};
    return health_of(survey);
  };
  EXPECT_FALSE(without_etcd().healthy);
  for (int step = 0; step < 200 && model.step(); ++step) {
    const Health health = without_etcd();
    EXPECT_TRUE(!health.healthy || health.pools.front().tolerance.failures == 1) << "step " << step;
  }
  EXPECT_TRUE(without_etcd().settled);
}

TEST(Health, IsNotHealthyIfANewNodeOrItsDeviceFailsBeforeMirrorsAreSpread) {
  for (const bool is_node : {true, false}) {
    ModelCluster model = mirrored_node();
    model.copies_locally = true;
    set_cluster_replicas(model.map, 3);
    model.add_node();
    model.settle();
    EXPECT_TRUE(health_of(model.survey()).settled);
    model.add_node();
    (is_node ? model.down[ModelCluster::node_id(2)] : model.failed[model.map.devices.back().id]) = seconds(20);
    model.settle();
    Survey survey = model.survey();
    EXPECT_FALSE(health_of(survey).healthy) << is_node;
    survey.etcd = {.problem = "no leader", .failed_for = seconds(60)};
    EXPECT_FALSE(health_of(survey).healthy) << is_node;
    model.down.clear();
    model.failed.clear();
    model.settle();
    EXPECT_TRUE(health_of(model.survey()).settled) << is_node;
  }
}

TEST(Health, AFailedNodeThatCouldTakeNoMirrorDoesNotCount) {
  ModelCluster model = mirrored_node();
  model.copies_locally = true;
  for (control::DeviceEntry& device : model.map.devices) device.device_class = "nvme";
  model.map.pools.front().device_class = "nvme";
  set_cluster_replicas(model.map, 3);
  for (int node = 0; node < 3; ++node) model.add_node();
  model.settle();
  model.down[ModelCluster::node_id(3)] = seconds(20);
  EXPECT_THAT(codes_of(health_of(model.survey())), testing::Contains("no_place"));
  EXPECT_TRUE(health_of(model.survey()).settled);
}

TEST(Health, TellsALackOfWorkingDevicesFromALackOfRoom) {
  ModelCluster model = mirrored_node();
  model.failed[model.add_device(0)] = seconds(5);
  model.map.replicas = model.map.pools.front().replicas = 4;
  EXPECT_THAT(problem_in(model.survey(), "no_place").what, HasSubstr("too few devices work"));
  EXPECT_THAT(problem_in(model.survey(), "groups_degraded").cure, HasSubstr("repair or replace"));
}

TEST(Health, AdviceDoesNotCountFailedDevices) {
  ModelCluster model = mirrored_node();
  model.add_node();
  model.add_node();
  EXPECT_THAT(health_of(model.survey()).advice, ElementsAre(HasSubstr("--failure-domain node")));
  model.failed[model.map.devices.back().id] = seconds(5);
  EXPECT_THAT(health_of(model.survey()).advice, testing::IsEmpty());
}

}  // namespace
}  // namespace cairn::cluster
