#include "cluster/device_move.h"

#include <gtest/gtest.h>

#include "cluster/testing/model_cluster.h"

namespace cairn::cluster {
namespace {

TEST(DeviceMove, WaitsUntilNoGroupWouldHaveTwoReplicasOnTheNode) {
  control::ClusterMap map = cluster_of(3).map;
  const control::DeviceEntry device = map.devices.front();
  ++map.epoch;
  EXPECT_EQ(advance_device_move(map, device.id, map.nodes.back().id), map.group_count());
  EXPECT_EQ(map.find_device(device.id)->node, device.node);
  for (const control::GroupEntry& group : map.groups) EXPECT_EQ(group.leaving.size(), 1U);
}

// GroupHost finishes the split of a single replica only while the child's two epochs are equal.
TEST(DeviceMove, LeavesTheSplitOfASingleReplicaPending) {
  ModelCluster model(1, 1);
  model.add_node();
  control::ClusterMap map = model.map;
  control::split_group(map, engine::GroupId(0));
  ++map.epoch;
  const control::GroupEntry& child = map.groups.back();
  ASSERT_FALSE(child.replicated());
  ASSERT_EQ(child.split_epoch, child.epoch);

  ++map.epoch;
  EXPECT_EQ(advance_device_move(map, map.devices.front().id, map.nodes.back().id), 0U);
  EXPECT_EQ(map.devices.front().node, map.nodes.back().id);
  EXPECT_EQ(child.epoch, map.epoch);
  EXPECT_EQ(child.split_epoch, child.epoch);
  EXPECT_TRUE(map.check());
}

TEST(DeviceMove, NeedsTwoOtherIntactReplicas) {
  const auto check = [](uint32_t replicas, bool corrupt) {
    ModelCluster model = cluster_of(replicas, 4, replicas);
    model.down[model.map.devices.front().node] = seconds(20);
    Survey survey = model.survey();
    for (auto& [id, node] : survey.nodes) {
      if (!node.report) continue;
      for (ReplicaReport& replica : node.report->replicas) replica.corrupt = corrupt;
    }
    return check_device_move(survey, model.map.devices.front().id, model.map.nodes.back().id).code();
  };
  EXPECT_EQ(check(3, false), Errc::ok);
  EXPECT_EQ(check(3, true), Errc::condition_failed);
  EXPECT_EQ(check(2, false), Errc::condition_failed);
}

TEST(DeviceMove, CancellingTakesBackOnlyItsOwnMarks) {
  control::ClusterMap before = cluster_of(3, 4).map;
  before.groups.front().leaving = {1};
  control::ClusterMap map = before;
  ++map.epoch;
  advance_device_move(map, map.devices.front().id, map.nodes.back().id);
  cancel_device_move(map, before, map.devices.front().id);
  for (uint32_t group = 0; group < map.group_count(); ++group)
    EXPECT_EQ(map.groups[group].leaving, before.groups[group].leaving);
}

}  // namespace
}  // namespace cairn::cluster
