#include "cluster/recovery/recovery.h"

#include <gtest/gtest.h>

#include "cluster/bucket_indexes.h"
#include "cluster/health.h"
#include "cluster/planner/planner.h"
#include "cluster/planner/replica_planner.h"
#include "cluster/pool_changes.h"
#include "cluster/recovery/diverged_replicas.h"
#include "cluster/recovery/divergence.h"
#include "cluster/recovery/write_off.h"
#include "cluster/testing/model_cluster.h"

namespace cairn::cluster {
namespace {

const Id128 kLastNode = ModelCluster::node_id(0);
const Id128 kLostNode = ModelCluster::node_id(2);

// A cluster that has lost two of three nodes.
Survey survey_of_last_node() {
  ModelCluster model = cluster_of(3, 4);
  model.down = {{ModelCluster::node_id(1), seconds(60)}, {kLostNode, seconds(60)}};
  Survey survey = model.survey();
  survey.etcd = {.problem = "no quorum", .failed_for = seconds(60)};
  NodeReport& report = *survey.nodes[kLastNode].report;
  const raft::Members members{
      .voters = {raft::MemberId(1), raft::MemberId(2), raft::MemberId(3)}, .leaving = {}, .learners = {}};
  for (uint32_t group = 0; group < 4; ++group)
    report.replicas.push_back({.group = group, .member = 1, .log = LogReport{.last = {2, 9}, .members = members}});
  EXPECT_EQ(NodeReport::decode(report.encode()).value(), report);
  return survey;
}

ModelCluster cluster_with_lost_scratch_groups() {
  ModelCluster model = cluster_of(3, 16);
  EXPECT_EQ(model.apply(create_pool(model.survey(), "scratch", {.replicas = 1})), Errc::ok);
  model.settle();
  model.down[kLostNode] = seconds(3600);
  return model;
}

// Three nodes, and groups without leaders. Each string is a group, with a letter for each node's replica: diverged,
// rolled back, copying, or '-'. Replicas on later nodes are more advanced.
Survey survey_of_histories(const std::vector<std::string>& groups) {
  Survey survey = cluster_of(3, static_cast<uint32_t>(groups.size())).survey();
  const raft::Members members{
      .voters = {raft::MemberId(1), raft::MemberId(2), raft::MemberId(3)}, .leaving = {}, .learners = {}};
  const std::vector<GroupCondition> conditions = assess(survey);
  for (uint32_t node = 0; node < 3; ++node) {
    const Id128 id = ModelCluster::node_id(node);
    NodeReport& report = *survey.nodes[id].report;
    report.replicas.clear();
    for (uint32_t group = 0; group < groups.size(); ++group) {
      const char state = groups[group][node];
      const LogReport log{.last = {2, 9 + node},
                          .members = members,
                          .copying = state == 'c',
                          .abstains = state == 'r',
                          .diverged = state == 'd'};
      const uint32_t member = std::ranges::find(conditions[group].replicas, id, &ReplicaCondition::node)->member;
      report.replicas.push_back({.group = group, .member = member, .log = log});
    }
  }
  return survey;
}

// For each group that restarts, the nodes whose replicas stay.
std::vector<std::string> nodes_kept(const std::vector<std::string>& groups, const RecoveryRequest& request) {
  const Survey survey = survey_of_histories(groups);
  const RecoveryPlan plan = plan_recovery(survey, request).value();
  std::vector<std::string> kept;
  for (const GroupRecovery& group : plan.groups) {
    std::string& nodes = kept.emplace_back();
    for (const control::ReplicaEntry& place : group.entry.replicas)
      nodes += survey.map.find_node(survey.map.find_device(place.device)->node)->name;
  }
  return kept;
}
using NodesKept = std::vector<std::string>;

void wipe_device_of(Survey& survey, const Id128& node) {
  const Id128 device = std::ranges::find(survey.map.devices, node, &control::DeviceEntry::node)->id;
  survey.nodes.at(node).report->alarms = {{.code = kWipeAlarm, .device = device.to_string().substr(0, 8)}};
}

TEST(Recovery, RestartsFromAWipedReplicaOnlyIfItIsAhead) {
  for (uint32_t node = 0; node < 3; ++node) {
    Survey survey = survey_of_histories({"rrr"});
    for (auto& [id, seen] : survey.nodes) seen.report->replicas.front().log->last = {2, 9};
    wipe_device_of(survey, ModelCluster::node_id(node));
    ReplicaReport& wiped = survey.nodes.at(ModelCluster::node_id(node)).report->replicas.front();
    EXPECT_NE(plan_recovery(survey, {}).value().groups.at(0).entry.survivor, wiped.member);
    wiped.log->last = {2, 10};
    EXPECT_EQ(plan_recovery(survey, {}).value().groups.at(0).entry.survivor, wiped.member);
  }
}

TEST(Recovery, NamesALossIfOnlyWipedReplicasAreLeft) {
  Survey survey = survey_of_last_node();
  const Losses::key_type loss{survey.map.groups.front().pool, GroupRecovery::Loss::corrupt_pages};
  EXPECT_FALSE(Recovery::prepare(survey, {}).value().losses.contains(loss));
  wipe_device_of(survey, kLastNode);
  EXPECT_TRUE(Recovery::prepare(survey, {}).value().losses.contains(loss));
}

TEST(Recovery, DiscardingIsRefusedIfItMixesHistories) {
  const Survey survey = survey_of_histories({"--d", "dd-"});
  EXPECT_EQ(plan_recovery(survey, {.discard_diverged = true}).code(), Errc::condition_failed);
  EXPECT_EQ(nodes_kept({"--d", "dd-"}, {.keep = ModelCluster::node_id(2)}), (NodesKept{"n2", "n2"}));
}

TEST(Recovery, DiscardingKeepsOnlyNodesThatHaveDivergedNowhere) {
  EXPECT_EQ(nodes_kept({"--d", "-d-", "rr-"}, {.discard_diverged = true}), (NodesKept{"n0", "n0", "n0"}));
  EXPECT_EQ(nodes_kept({"-cd", "c-d"}, {.discard_diverged = true}), (NodesKept{"n0", "n1"}));
}

TEST(Recovery, TheGroupsOfARemovedPoolMayKeepAnyHistory) {
  const std::set groups{engine::GroupId(0), engine::GroupId(1)};
  EXPECT_EQ(nodes_kept({"--d", "dd-"}, {.discard_diverged = true, .groups = groups}), (NodesKept{"n1", "n2"}));
}

TEST(Recovery, KeepsTheChosenNodeInGroupsThatCannotElect) {
  const RecoveryRequest keep{.keep = ModelCluster::node_id(0)};
  EXPECT_EQ(nodes_kept({"-rr", "---"}, keep), NodesKept{"n0"});
  const RecoveryPlan plan = plan_recovery(survey_of_histories({"-rr", "crr"}), keep).value();
  ASSERT_EQ(plan.groups.size(), 1U);
  EXPECT_EQ(plan.groups[0].loss, GroupRecovery::Loss::other_history);
  EXPECT_EQ(plan.undecided_groups, 1U);
}

TEST(Recovery, NeedsAChoiceIfARolledBackReplicaIsAhead) {
  const Survey survey = survey_of_histories({"rr-", "-rr"});
  const Result<RecoveryPlan> plan = plan_recovery(survey, {});
  ASSERT_EQ(plan.code(), Errc::condition_failed);
  EXPECT_TRUE(plan.error().message().contains("--keep n2;"));
  EXPECT_TRUE(plan.error().message().ends_with("--keep n0"));
  EXPECT_EQ(plan_recovery(survey, {.discard_diverged = true}).code(), Errc::condition_failed);
  EXPECT_EQ(nodes_kept({"rr-", "---"}, {}), NodesKept{"n2n1n0"});
}

TEST(Recovery, RestartsAGroupWhoseCatchUpACorruptPageBlocks) {
  Survey survey = survey_of_histories({"cc-", "cc-"});
  ReplicaReport& whole = survey.nodes[ModelCluster::node_id(2)].report->replicas[0];
  whole.corrupt = true;
  const RecoveryPlan plan = plan_recovery(survey, {}).value();
  ASSERT_EQ(plan.groups.size(), 1U);
  EXPECT_EQ(plan.groups[0].entry.members, std::vector<uint32_t>{whole.member});
  EXPECT_EQ(plan.electing_groups, 1U);
}

TEST(Recovery, DoesNotRemoveTheNodeThatItShouldKeep) {
  EXPECT_EQ(Recovery::prepare(survey_of_last_node(), {.keep = "n2"}).code(), Errc::condition_failed);
}

// `replica` is a follower in group 0.
void diverge_in(Survey& survey, const ReplicaCondition& replica) {
  for (auto& [id, node] : survey.nodes) {
    for (ReplicaReport& report : node.report->replicas) {
      if (report.group == 0) std::erase(report.in_sync, replica.member);
    }
  }
  survey.nodes[replica.node].report->replicas.push_back(
      {.group = 0, .member = replica.member, .log = LogReport{.diverged = true}});
}

TEST(Recovery, NoOtherCommandDropsADivergedReplica) {
  Survey survey = cluster_of(4, 4).survey();
  const GroupCondition group = assess(survey).front();
  const ReplicaCondition follower = group.replicas[group.replicas[0].node == group.leader ? 1 : 0];
  ASSERT_TRUE(check_departure(survey, follower.node, Departure::remove));
  diverge_in(survey, follower);
  EXPECT_EQ(check_departure(survey, follower.node, Departure::remove).code(), Errc::condition_failed);
  survey.map.replicas = 2;
  survey.map.devices[follower.slot.device].draining = true;
  EXPECT_TRUE(plan_replicas(survey, assess(survey)).groups[0].leaving.empty());
}

TEST(Recovery, HealthOffersDiscardingOnlyIfItIsAccepted) {
  const auto cure_for = [](const std::vector<std::string>& groups) {
    Survey survey = survey_of_histories(groups);
    survey.nodes[ModelCluster::node_id(0)].report->alarms.push_back({.code = kDivergenceAlarm});
    const Health health = health_of(survey);
    return std::ranges::find(health.problems, std::string(kDivergenceAlarm), &Problem::code)->cure;
  };
  EXPECT_TRUE(cure_for({"d--", "d--"}).ends_with("--discard-diverged"));
  EXPECT_TRUE(cure_for({"dd-", "--d"})
                  .ends_with("up: cairn cluster recover --keep " + ModelCluster::node_id(2).to_string().substr(0, 8)));
}

TEST(Recovery, StartsANewEtcdAndKeepsTheFormat) {
  const Survey survey = survey_of_last_node();
  const control::ClusterMap map = Recovery::prepare(survey, {})->apply_with_new_etcd(survey.map.nodes[0]).value();
  EXPECT_EQ(control::ClusterMap::decode(map.encode()).value(), map);
  EXPECT_EQ(map.format, survey.map.format);
  EXPECT_GT(map.etcd_generation, survey.map.etcd_generation);
  EXPECT_TRUE(map.find_node(kLostNode)->removing);
  for (const control::GroupEntry& group : map.groups) {
    EXPECT_EQ(group.members, std::vector{group.survivor});
    EXPECT_EQ(group.recovered, map.epoch);
    EXPECT_EQ(group.losses, 1U);
  }
}

TEST(Recovery, IsNamedByARemovalThatLacksAQuorum) {
  const Result<void> checked = check_quorums(survey_of_last_node(), {kLostNode});
  ASSERT_EQ(checked.code(), Errc::unavailable);
  EXPECT_TRUE(checked.error().message().contains("cairn cluster recover"));
  ModelCluster model = cluster_of(3, 4);
  model.down[kLostNode] = seconds(60);
  EXPECT_TRUE(check_quorums(model.survey(), {kLostNode}));
}

TEST(Recovery, TheMapMarksOnlyGroupsThatMayHaveLostWrites) {
  const Survey survey = survey_of_last_node();
  Recovery recovery = Recovery::prepare(survey, {}).value();
  recovery.plan.groups.at(1).loss = GroupRecovery::Loss::none;
  const control::ClusterMap map = recovery.apply_with_new_etcd(survey.map.nodes[0]).value();
  EXPECT_EQ(map.groups[0].lost_writes, map.epoch);
  EXPECT_EQ(map.groups[0].losses_at_lost_writes, 1U);
  EXPECT_EQ(map.groups[1].lost_writes, 0U);
  EXPECT_EQ(map.groups[1].losses_at_lost_writes, 0U);
}

TEST(Recovery, NeedsAConclusiveSurvey) {
  const auto code_with = [](auto change) {
    Survey survey = survey_of_last_node();
    change(survey);
    return Recovery::prepare(survey, {}).code();
  };
  EXPECT_EQ(code_with([](Survey& s) { s.nodes[kLostNode].state = NodeState::suspect; }), Errc::busy);
  EXPECT_EQ(code_with([](Survey& s) { s.etcd.failed_for = seconds(1); }), Errc::busy);
  EXPECT_EQ(code_with([](Survey& s) { ++s.nodes[kLastNode].report->epoch; }), Errc::busy);
}

TEST(Recovery, AGreaterLossNeedsANewConfirmation) {
  Survey survey = survey_of_last_node();
  const std::string digest = Recovery::prepare(survey, {})->digest();
  survey.nodes[kLastNode].report->replicas[1].log->copying = true;
  EXPECT_EQ(Recovery::prepare(survey, {})->plan.groups[1].loss, GroupRecovery::Loss::everything);
  EXPECT_NE(Recovery::prepare(survey, {})->digest(), digest);
}

TEST(Recovery, IsRefusedForAGroupThatHasChanged) {
  const Recovery recovery = Recovery::prepare(survey_of_last_node(), {}).value();
  control::ClusterMap map = recovery.map;
  map.groups[0].epoch = ++map.epoch;
  EXPECT_EQ(recovery.apply(map).code(), Errc::busy);
}

TEST(Recovery, ADeadNodeTakesOnlyUnreplicatedGroupsWithIt) {
  ModelCluster model = cluster_with_lost_scratch_groups();
  EXPECT_TRUE(check_departure(model.survey(), kLostNode, Departure::remove_dead));
  model.down[ModelCluster::node_id(1)] = seconds(60);
  EXPECT_FALSE(check_departure(model.survey(), kLostNode, Departure::remove_dead));
}

TEST(Recovery, UnavailableGroupsStopNoSplitAndNoChangeOfLeaders) {
  ModelCluster model = cluster_with_lost_scratch_groups();
  model.add_node();
  model.add_node();
  model.settle();
  EXPECT_GT(model.map.pools[0].groups.size(), 16U);
  EXPECT_GE(model.led_by(ModelCluster::node_id(3)), model.map.pools[0].groups.size() / 5);
}

TEST(Recovery, PoolsCanBeRemovedAndCreatedWithoutEnd) {
  ModelCluster model = cluster_of(3, 4);
  for (uint32_t round = 0; round <= control::kMaxPools; ++round) {
    ASSERT_EQ(model.apply(create_pool(model.survey(), "scratch", {.replicas = 1})), Errc::ok);
    ASSERT_EQ(model.apply(remove_pool(model.survey(), "scratch")), Errc::ok);
  }
  EXPECT_EQ(remove_pool(model.survey(), "scratch").code(), Errc::not_found);
  ASSERT_EQ(model.apply(change_pool(model.survey(), "default", {.replicas = 2})), Errc::ok);
  EXPECT_EQ(model.map.replicas_of(control::PoolId(1)), 2U);
}

TEST(Recovery, NamesTheSurvivorsCorruptPagesEvenIfNoNodeIsLost) {
  Survey survey = survey_of_last_node();
  survey.nodes[kLastNode].report->replicas[1].corrupt = true;
  const RecoveryPlan plan = plan_recovery(survey, {}).value();
  for (const std::set<Id128>& lost_nodes : {std::set<Id128>(), plan.lost_nodes}) {
    Losses losses = losses_of(survey, plan, lost_nodes);
    const auto& corrupt = losses[{control::kDefaultPool, GroupRecovery::Loss::corrupt_pages}];
    EXPECT_EQ(corrupt, std::vector{engine::GroupId(1)});
  }
}

TEST(Recovery, HealthDoesNotAdviseWaitingForDivergedReplicas) {
  Survey degraded = cluster_of(3, 1).survey();
  diverge_in(degraded, assess(degraded).front().replicas.back());
  for (const Survey& survey : {degraded, survey_of_histories({"dd-"})})
    EXPECT_TRUE(health_of(survey).problems.at(0).cure.contains("choose a history"));
}

TEST(Recovery, WithoutTheListOfBucketsAnyPoolMayHoldAnIndex) {
  ModelCluster model = cluster_with_lost_scratch_groups();
  Survey degraded = model.survey();
  model.down.clear();
  Survey whole = model.survey();
  for (const auto& listed : {Result<BucketIndexes>(BucketIndexes()), Result<BucketIndexes>(Error(Errc::timed_out))}) {
    whole.bucket_indexes = degraded.bucket_indexes = possible_indexes(model.map, listed);
    EXPECT_EQ(health_of(whole).pools[0].tolerance.failures, listed ? 1U : 0U);
    EXPECT_EQ(losses_without(degraded, kLostNode)->contains({control::kDefaultPool, GroupRecovery::Loss::index}),
              !listed);
  }
}

TEST(Recovery, AnUnfinishedWriteOffIsAnError) {
  ModelCluster model = cluster_of(3, 1);
  model.down[kLostNode] = seconds(60);
  EXPECT_EQ(check_written_off(model.survey(), {kLostNode}).code(), Errc::busy);
  model.map = plan_write_off(model.survey(), {kLostNode}, false).value();
  EXPECT_TRUE(check_written_off(model.survey(), {kLostNode}));
}

TEST(Recovery, AnAbsentDivergedReplicaStaysUntilItsLossIsNamed) {
  ModelCluster model = cluster_of(3, 1);
  Survey survey = model.survey();
  const ReplicaCondition follower = assess(survey).front().replicas.back();
  diverge_in(survey, follower);
  DivergedReplicas diverged;
  diverged.update(survey);

  model.map.replicas = 2;
  model.down[follower.node] = seconds(3600);
  survey = model.survey();
  ASSERT_TRUE(plan_replicas(survey, assess(survey)).groups[0].is_leaving(follower.member));
  diverged.update(survey);
  EXPECT_TRUE(plan_replicas(survey, assess(survey)).groups[0].leaving.empty());
  EXPECT_EQ(check_dispensable(survey, follower.node).code(), Errc::condition_failed);
  EXPECT_TRUE(check_departure(survey, follower.node, Departure::remove_lost));
  EXPECT_TRUE(
      losses_without(survey, follower.node)->contains({control::kDefaultPool, GroupRecovery::Loss::other_history}));
  EXPECT_TRUE(plan_write_off(survey, {follower.node}, true));

  model.down.clear();
  survey = model.survey();
  diverged.update(survey);
  EXPECT_TRUE(survey.diverged.empty());
}

TEST(Recovery, ALeavingReplicaThatHasDivergedStaysUnlessItWasDiscarded) {
  Survey survey = cluster_of(3, 1).survey();
  const ReplicaCondition follower = assess(survey).front().replicas.back();
  diverge_in(survey, follower);
  control::GroupEntry& entry = survey.map.groups.front();
  entry.leaving = {follower.member};
  EXPECT_TRUE(plan_replicas(survey, assess(survey)).groups[0].leaving.empty());
  entry.recovered = entry.epoch;
  EXPECT_EQ(plan_replicas(survey, assess(survey)).groups[0].leaving, entry.leaving);
}

Survey with_corrupt_metadata(Survey survey, Alarm::LostKeys lost = Alarm::LostKeys::one_copy) {
  for (const control::DeviceEntry& device : survey.map.devices) {
    if (auto& report = survey.nodes[device.node].report)
      report->alarms.push_back(
          {.code = kMetadataAlarm, .device = device.id.to_string().substr(0, 8), .lost_keys = lost});
  }
  return survey;
}

TEST(Recovery, AReplicaWithLostKeysIsNotIntact) {
  ModelCluster model = cluster_of(3, 1);
  model.down[kLostNode] = seconds(60);
  EXPECT_TRUE(check_dispensable(with_corrupt_metadata(model.survey(), Alarm::LostKeys::none), kLostNode));
  const Survey survey = with_corrupt_metadata(model.survey());
  EXPECT_FALSE(check_dispensable(survey, kLostNode));
  EXPECT_FALSE(plan_write_off(survey, {kLostNode}, false));
  EXPECT_TRUE(plan_write_off(survey, {kLostNode}, true));

  const Survey last = with_corrupt_metadata(survey_of_last_node());
  const Losses losses = losses_of(last, plan_recovery(last, {}).value(), {});
  EXPECT_TRUE(losses.contains({control::kDefaultPool, GroupRecovery::Loss::unreadable_keys}));
}

TEST(Recovery, NamesThePoolsThatAreLeftWithUnverifiedReplicas) {
  const Survey last = survey_of_last_node();
  EXPECT_EQ(unverified_pools(last, plan_recovery(last, {}).value(), {}).size(), 1U);
  ModelCluster three = cluster_of(3, 1);
  three.down[kLostNode] = seconds(60);
  EXPECT_TRUE(unverified_pools(three.survey(), {}, {kLostNode}).empty());
  EXPECT_EQ(unverified_pools(last, {}, {kLostNode}).size(), 1U);
}

TEST(Recovery, NamesTheWritesThatAnOnlyReplicaHasLostInARollback) {
  ModelCluster model(2, 1);
  Survey survey = model.survey();
  survey.nodes[kLastNode].report->alarms = {
      {.code = kRollbackAlarm, .device = model.map.devices.front().id.to_string().substr(0, 8)}};
  const RecoveryPlan plan = plan_recovery(survey, {}).value();
  EXPECT_TRUE(losses_of(survey, plan, {}).contains({control::kDefaultPool, GroupRecovery::Loss::recent_writes}));
  ++model.map.epoch;
  ASSERT_TRUE(apply_recovery(model.map, plan));
  EXPECT_TRUE(model.map.check());
  EXPECT_EQ(model.map.groups.front().recovered, model.map.epoch);
}

TEST(Recovery, TheMapRemembersADivergedReplicaAndItsDiscard) {
  ModelCluster model = cluster_of(3, 1);
  Survey survey = model.survey();
  const ReplicaCondition follower = assess(survey).front().replicas.back();
  diverge_in(survey, follower);
  model.map = control::ClusterMap::decode(plan(survey, assess(survey)).map.value().encode()).value();
  model.down[follower.node] = seconds(3600);
  EXPECT_EQ(check_dispensable(model.survey(), follower.node).code(), Errc::condition_failed);

  const RecoveryPlan discard = plan_recovery(survey, {.discard_diverged = true}).value();
  survey.map.groups.front() = discard.groups.front().entry;
  EXPECT_TRUE(plan_replicas(survey, assess(survey)).groups[0].is_leaving(follower.member));
}

TEST(Recovery, HealthWaitsForAuditsAndNamesBlockedOnes) {
  Survey survey = cluster_of(3, 1).survey();
  NodeReport& report = *survey.nodes[kLostNode].report;
  report.dropped = {{.group = 0}};
  EXPECT_FALSE(health_of(survey).settled);
  report.dropped.front().obstacle = "the group has no leader";
  EXPECT_EQ(NodeReport::decode(report.encode())->dropped, report.dropped);
  EXPECT_EQ(std::ranges::count(health_of(survey).problems, "copies_kept", &Problem::code), 1);
}

TEST(Recovery, CuresNameAKeptCopyBeforeAnyDeletion) {
  Survey survey = cluster_of(3, 1).survey();
  NodeReport& report = *survey.nodes[kLostNode].report;
  report.alarms.push_back({.code = "objects_lost", .cure = "delete what this lists: cairn check lost"});
  report.dropped = {{.group = 0, .obstacle = "a chunk map is corrupt", .log = LogReport{}}};
  const Health health = health_of(survey);
  for (const char* code : {"objects_lost", "copies_kept"}) {
    const auto problem = std::ranges::find(health.problems, code, &Problem::code);
    ASSERT_TRUE(problem != health.problems.end());
    EXPECT_LT(problem->cure.find("cairn cluster recover"), problem->cure.find("cairn check lost"));
  }
}

}  // namespace
}  // namespace cairn::cluster
