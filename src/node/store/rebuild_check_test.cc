#include "node/store/rebuild_check.h"

#include <gtest/gtest.h>

#include "cluster/testing/model_cluster.h"

namespace cairn::node {
namespace {

TEST(RebuildCheck, ADeviceWithADivergedReplicaIsNotRebuilt) {
  cluster::Survey survey = cluster::cluster_of(3, 4).survey();
  const cluster::ReplicaCondition follower = cluster::assess(survey).front().replicas.back();
  ASSERT_TRUE(check_other_replicas(survey, follower.place.device));
  survey.nodes.at(follower.node)
      .report.value()
      .replicas.push_back({.group = 0, .member = follower.member, .log = cluster::LogReport{.diverged = true}});
  EXPECT_EQ(check_other_replicas(survey, follower.place.device).code(), Errc::condition_failed);
}

TEST(RebuildCheck, TwoDevicesWithCorruptMapsDoNotWaitForEachOther) {
  cluster::Survey survey = cluster::cluster_of(3, 1).survey();
  const auto replicas = cluster::assess(survey).front().replicas;
  for (const size_t other : {1U, 2U}) {
    cluster::NodeReport& report = survey.nodes.at(replicas[other].node).report.value();
    for (cluster::ShardReport& shard : report.shards) shard.damaged_pages = 1;
    EXPECT_FALSE(check_other_replicas(survey, replicas[0].place.device));
    report.alarms.push_back({.code = cluster::kMetadataAlarm,
                             .device = replicas[other].place.device.to_string().substr(0, 8),
                             .lost_keys = Alarm::LostKeys::one_copy});
    EXPECT_EQ(check_other_replicas(survey, replicas[0].place.device).has_value(), other == 1);
  }
}

TEST(RebuildCheck, OneIntactReplicaIsNotEnoughWithoutAnAudit) {
  cluster::Survey survey = cluster::cluster_of(3, 1).survey();
  const auto replicas = cluster::assess(survey).front().replicas;
  const Id128 device = replicas[2].place.device;
  cluster::NodeReport& other = survey.nodes.at(replicas[1].node).report.value();
  for (cluster::ShardReport& shard : other.shards) shard.damaged_pages = 1;
  other.alarms.push_back({.code = cluster::kMetadataAlarm,
                          .device = replicas[1].place.device.to_string().substr(0, 8),
                          .lost_keys = Alarm::LostKeys::one_copy});
  const auto set_problem = [&](const char* problem) {
    for (cluster::ShardReport& shard : survey.nodes.at(replicas[2].node).report.value().shards) shard.problem = problem;
  };
  ASSERT_TRUE(check_other_replicas(survey, device));
  set_problem("corrupt");
  EXPECT_FALSE(check_other_replicas(survey, device));

  survey.map.groups.front().replicas.pop_back();
  survey.map.groups.front().members.pop_back();
  EXPECT_FALSE(check_reformat(survey, device));
  set_problem("");
  EXPECT_TRUE(check_reformat(survey, device));
}

}  // namespace
}  // namespace cairn::node
