#include "node/volumes/room_forecast.h"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "cluster/testing/model_cluster.h"
#include "replica/full_shards.h"

namespace cairn::node {
namespace {

TEST(RoomForecast, AFullShardNeedsADestinationInItsOwnFailureDomain) {
  cluster::ModelCluster model(4, 3);
  model.add_node();
  model.add_node();
  model.settle();
  const engine::GroupId group(1);
  const control::ReplicaEntry place = model.map.groups[group.value].replicas.back();
  const auto room_with_full = [&](const std::vector<uint32_t>& shards) {
    cluster::Survey survey = model.survey();
    for (cluster::ShardReport& shard : survey.nodes.at(model.map.locate(place)->node).report->shards) {
      if (std::ranges::count(shards, shard.place.shard) > 0) shard.used_bytes = shard.total_bytes;
    }
    return SpaceOutlook(std::move(survey)).room_for(group);
  };
  EXPECT_EQ(room_with_full({}), Room::available);
  EXPECT_EQ(room_with_full({place.shard}), Room::possible);
  EXPECT_EQ(room_with_full({0, 1}), Room::none);
}

TEST(RoomForecast, AMoveThatNeedsAnAbsentNodeIsAwaitedUntilThatIsOut) {
  for (const uint32_t nodes : {4U, 5U}) {
    cluster::ModelCluster model = cluster::cluster_of(nodes, 4);
    const engine::GroupId group(1);
    const auto node_at = [&](size_t rank) { return model.map.locate(model.map.groups[1].replicas[rank])->node; };
    const auto room_with_full = [&](size_t shards, bool one_lags = false) {
      cluster::Survey survey = model.survey();
      cluster::NodeReport& leader = *survey.nodes.at(node_at(0)).report;
      for (cluster::ShardReport& shard : leader.shards) {
        if (shards == 2 || shard.place == model.map.groups[1].replicas[0]) shard.used_bytes = shard.total_bytes;
      }
      for (cluster::ReplicaReport& replica : leader.replicas) {
        if (one_lags) std::erase(replica.in_sync, model.map.groups[1].members[2]);
      }
      return SpaceOutlook(std::move(survey)).room_for(group);
    };
    EXPECT_EQ(room_with_full(2), Room::possible);
    EXPECT_EQ(room_with_full(2, true), Room::delayed);
    model.down[node_at(2)] = seconds(5);
    EXPECT_EQ(room_with_full(1), Room::possible);
    EXPECT_EQ(room_with_full(2), nodes == 4 ? Room::delayed : Room::possible);
    model.down[node_at(2)] = seconds(3600);
    EXPECT_EQ(room_with_full(2), nodes == 4 ? Room::none : Room::possible);
  }
}

TEST(RoomForecast, AReplicaWithoutADestinationWaitsIfANarrowVolumeCanLeaveItsShard) {
  cluster::ModelCluster model = cluster::cluster_of(4, 64);
  const engine::GroupId group(1);
  const std::vector<control::ReplicaEntry>& places = model.map.groups[group.value].replicas;
  for (const control::NodeEntry& node : model.map.nodes) model.down[node.id] = seconds(5);
  for (const control::ReplicaEntry& place : places) model.down.erase(model.map.locate(place)->node);
  cluster::Survey survey = model.survey();
  for (cluster::ShardReport& shard : survey.nodes.at(model.map.locate(places.front())->node).report->shards)
    shard.used_bytes = shard.total_bytes;
  EXPECT_EQ(SpaceOutlook(survey).room_for(group), Room::none);
  for (control::GroupEntry& entry : survey.map.groups) entry.window_mode = control::WindowMode::gathered;
  EXPECT_EQ(SpaceOutlook(survey).room_for(group), Room::delayed);
}

TEST(RoomForecast, AFragmentWaitsOnlyIfANarrowVolumeCanLeaveItsShard) {
  cluster::ModelCluster model = cluster::cluster_of(3, 8);
  ASSERT_EQ(model.apply(cluster::create_pool(model.survey(), "ec", {.code = control::ErasureCode{2, 1}})), Errc::ok);
  model.settle();
  const engine::GroupId position = model.map.pools.back().groups.front();
  ASSERT_TRUE(model.map.is_coded(position));
  const control::ReplicaEntry place = model.map.groups[position.value].replicas.front();
  cluster::Survey survey = model.survey();
  for (cluster::ShardReport& shard : survey.nodes.at(model.map.locate(place)->node).report->shards) {
    if (shard.place == place) shard.used_bytes = shard.total_bytes;
  }
  EXPECT_EQ(SpaceOutlook(survey).room_for(position), Room::none);
  for (const engine::GroupId id : survey.map.pools.front().groups)
    survey.map.groups[id.value].window_mode = control::WindowMode::gathered;
  EXPECT_EQ(SpaceOutlook(survey).room_for(position), Room::possible);
}

TEST(RoomForecast, ObjectChunksWaitInAClusterThatCanHaveNarrowVolumes) {
  control::ClusterMap map = cluster::ModelCluster(4, 3).map;
  const engine::ChunkId object_chunk{{1, 2, 3}};
  EXPECT_TRUE(replica::may_wait_for_room(map, object_chunk));
}

TEST(RoomForecast, AWriteWaitsOnlyWhileAMoveCanHelp) {
  int wakes = 0;
  RoomForecast forecast([&wakes] { ++wakes; });
  const engine::GroupId group(1);
  Time now{};
  const auto waits_after = [&](Duration pause, Room room) {
    now = now + pause;
    EXPECT_TRUE(forecast.has_questions(now));
    forecast.update([room](engine::GroupId) { return room; }, now);
    return forecast.expects_room(group);
  };
  EXPECT_TRUE(forecast.expects_room(group));
  EXPECT_FALSE(waits_after({}, Room::none));
  EXPECT_TRUE(waits_after(seconds(1), Room::possible));
  EXPECT_FALSE(waits_after(RoomForecast::kMoveTimeout, Room::possible));
  EXPECT_TRUE(waits_after(seconds(1), Room::delayed));
  EXPECT_TRUE(waits_after(seconds(600), Room::delayed));
  EXPECT_TRUE(waits_after(seconds(1), Room::coming));
  EXPECT_TRUE(waits_after(seconds(600), Room::coming));
  EXPECT_TRUE(waits_after(seconds(1), Room::available));
  EXPECT_FALSE(waits_after(seconds(5), Room::available));
  EXPECT_EQ(wakes, 1);

  forecast.update([](engine::GroupId) { return Room::none; }, now);
  EXPECT_FALSE(forecast.has_questions(now + seconds(2)));
  EXPECT_TRUE(forecast.expects_room(group)) << "an old forecast fails no write";
  EXPECT_EQ(wakes, 2);
}

}  // namespace
}  // namespace cairn::node
