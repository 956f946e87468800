#include "cluster/map_changes.h"

#include <gtest/gtest.h>

#include "cluster/testing/model_cluster.h"

namespace cairn::cluster {
namespace {

control::NodeEntry newcomer_at(const std::string& host) {
  return {.id = Id128{{0x77}},
          .name = "new",
          .address = host + ":7400",
          .etcd_client = host + ":7401",
          .etcd_peer = host + ":7402"};
}

TEST(MapChanges, ANodeNeedsAnAddressOfItsOwnThatTheOthersReach) {
  const control::ClusterMap map = cluster_of(2).map;
  EXPECT_EQ(check_address(map, newcomer_at("127.0.0.9")).code(), Errc::ok);
  EXPECT_EQ(check_address(map, newcomer_at("127.0.0.2")).code(), Errc::already_exists);
  EXPECT_EQ(check_address(map, newcomer_at("192.0.2.1")).code(), Errc::invalid_argument);
}

TEST(MapChanges, RegisteringTwiceChangesNothingAndARemovedNodeStaysOut) {
  control::ClusterMap map = cluster_of(2).map;
  const control::NodeEntry node = newcomer_at("127.0.0.9");
  const std::vector<control::DeviceEntry> devices = {{.id = Id128{{0x78}}, .node = node.id, .shards = 2},
                                                     {.id = Id128{{0x79}}, .node = node.id, .shards = 1}};
  control::ClusterMap removed = map;
  removed.removed_nodes = {node.id};
  EXPECT_EQ(register_node(removed, node, devices).code(), Errc::permission_denied);
  ASSERT_TRUE(register_node(map, node, devices));
  ASSERT_TRUE(map.check());
  control::ClusterMap again = map;
  ASSERT_TRUE(register_node(again, node, devices));
  EXPECT_TRUE(again == map);
}

TEST(MapChanges, ANewEtcdBeginsBeyondAllThatTheLostOneMayHaveGivenOut) {
  ModelCluster model = cluster_of(3);
  const control::ClusterMap restored = with_new_etcd(model.map, model.map.nodes[2]);
  model.add_node();
  model.settle();  // what the restoring node never saw
  EXPECT_GT(restored.epoch, model.map.epoch);
  EXPECT_EQ(std::ranges::count(restored.nodes, true, &control::NodeEntry::runs_etcd), 1);
  for (size_t group = 0; group < restored.groups.size(); ++group) {
    EXPECT_GT(restored.groups[group].last_member, model.map.groups[group].last_member);
  }
}

TEST(MapChanges, ADepartureThatWouldCostDataOrReplicasIsRefused) {
  ModelCluster model = cluster_of(3);
  const auto verdict = [&](uint32_t node, Departure how) {
    return check_departure(model.survey(), ModelCluster::node_id(node), how).code();
  };
  EXPECT_EQ(verdict(0, Departure::drain), Errc::condition_failed);
  EXPECT_EQ(verdict(0, Departure::remove_dead), Errc::condition_failed);
  model.down[ModelCluster::node_id(0)] = seconds(9);
  EXPECT_EQ(verdict(0, Departure::remove), Errc::condition_failed);
  EXPECT_EQ(verdict(0, Departure::remove_dead), Errc::ok);
  model.down[ModelCluster::node_id(1)] = seconds(9);
  EXPECT_EQ(verdict(0, Departure::remove_dead), Errc::condition_failed);
  model = cluster_of(4, 16);
  EXPECT_EQ(verdict(0, Departure::drain), Errc::ok);
  model.group_bytes = 150 * kMiB;
  EXPECT_EQ(verdict(0, Departure::drain), Errc::no_space);
}

TEST(MapChanges, AClustersMapSurvivesItsEncoding) {
  ModelCluster model = cluster_of(4);
  model.map.rebuild_rate = 5;
  model.map.removed_nodes = {Id128{{0x55}}};
  ASSERT_TRUE(set_departure(model.map, ModelCluster::node_id(1), Departure::remove));
  model.step();
  model.step();
  ASSERT_TRUE(std::ranges::any_of(model.map.groups, [](auto& group) { return !group.leaving.empty(); }));
  EXPECT_TRUE(control::ClusterMap::decode(model.map.encode()).value() == model.map);
}

}  // namespace
}  // namespace cairn::cluster
