// A client with an old map gets the new one from the node that refuses its call.
#include "control/pools.h"
#include "scenarios/cluster/cluster_test_base.h"

namespace cairn::scenarios {
namespace {

struct MapTransferTest : ClusterTestBase {
  // On a node that doesn't run.
  void add_groups(size_t count) {
    const Id128 node{{8}};
    const Id128 device{{8, 1}};
    world.map.nodes.push_back({.id = node, .name = "absent", .address = "99"});
    world.map.devices.push_back({.id = device, .node = node, .shards = 1});
    control::add_pool(world.map, {.name = "large"}, std::vector(count, std::vector<control::ReplicaEntry>{{device}}));
  }
  void change_group_behind_the_gateway() {
    world.map.groups[kGroup.value].epoch = ++world.map.epoch;
    for (const auto& one : world.machines) one->give_map(world.map);
  }
  uint64_t fetches() {
    uint64_t sum = 0;
    for (const auto& one : world.machines) {
      sum += one->registry().counter("srpc_server_calls_total", "", "method=\"map_fetch\"").value();
    }
    return sum;
  }
};

TEST_F(MapTransferTest, ALargeMapComesInPiecesAndItsNextChangeWithTheRefusal) {
  add_groups(45'000);
  change_group_behind_the_gateway();
  ASSERT_GT(world.map.encode().size(), size_t{3} << 19);
  EXPECT_TRUE(write(1, 'a'));
  EXPECT_TRUE(world.gateway().map() == world.map);
  const uint64_t pieces = fetches();
  EXPECT_GE(pieces, 4U);

  change_group_behind_the_gateway();
  EXPECT_EQ(read(1), "a");
  EXPECT_TRUE(world.gateway().map() == world.map);
  EXPECT_EQ(fetches(), pieces);
}

TEST_F(MapTransferTest, ADeltaThatDoesNotFitIsReplacedByTheWholeMap) {
  // Only the gateway sees the epoch in which the node is draining.
  world.map.nodes.front().draining = true;
  ++world.map.epoch;
  world.gateway().set_map(world.map);
  world.map.nodes.front().draining = false;
  change_group_behind_the_gateway();
  EXPECT_TRUE(write(1, 'a'));
  EXPECT_TRUE(world.gateway().map() == world.map);
  EXPECT_GT(fetches(), 0U);
}

}  // namespace
}  // namespace cairn::scenarios
