#include "scenarios/cluster/idle_node.h"

#include <gtest/gtest.h>

#include <string>

#include "control/pools.h"

namespace cairn::scenarios {
namespace {

// The first node leads all groups, and the next two follow.
control::ClusterMap idle_map(uint8_t nodes, uint32_t groups) {
  control::ClusterMap map{.cluster = Id128{{9}}, .epoch = 1, .nodes = {}, .devices = {}, .groups = {}, .replicas = 3};
  for (uint8_t node = 0; node < nodes; ++node) {
    map.nodes.push_back({.id = Id128{{1, node}}, .name = std::to_string(node), .address = std::to_string(node)});
    map.devices.push_back({.id = Id128{{2, node}}, .node = map.nodes.back().id, .shards = 1});
  }
  control::GroupEntry entry{.epoch = 1, .replicas = {}, .founders = 3, .last_member = 3};
  for (uint32_t member = 1; member <= 3; ++member) {
    entry.replicas.push_back({.device = map.devices[member - 1].id, .shard = 0});
    entry.members.push_back(member);
  }
  map.groups.assign(groups, entry);
  control::add_default_pool(map);
  return map;
}

TEST(IdleNodeTest, SendsAboutAsMuchWithFourTimesTheNodesAndAHundredTimesTheGroups) {
  const Result<IdleRequests> small = count_idle_requests(idle_map(48, 2), 0);
  const Result<IdleRequests> large = count_idle_requests(idle_map(192, 200), 0);
  ASSERT_TRUE(small && large);
  EXPECT_EQ(large->led_groups, 200U);
  EXPECT_NEAR(small->renewals, 5, 0.1);
  EXPECT_NEAR(large->renewals, 5, 0.1);
  EXPECT_GT(small->total, small->renewals + 10);
  EXPECT_NEAR(large->total, small->total, 2);
}

}  // namespace
}  // namespace cairn::scenarios
