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

}  // namespace
}  // namespace cairn::node
