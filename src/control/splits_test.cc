#include "control/splits.h"

#include <gtest/gtest.h>

#include "base/units.h"
#include "control/pools.h"

namespace cairn::control {
namespace {

class SplitsTest : public ::testing::Test {
 protected:
  void make(uint32_t groups, uint32_t shards) {
    const Id128 node{{1}};
    map_ = *make_single_node_map(Id128{{9}}, {.id = node, .name = "n", .address = "a"},
                                 {{.id = Id128{{2, 1}}, .node = node, .shards = shards}}, groups);
  }
  void add_device(const Id128& node, uint32_t shards) {
    const Id128 id{{2, static_cast<uint8_t>(map_.devices.size() + 1)}};
    map_.devices.push_back({.id = id, .node = node, .shards = shards, .first_shard = map_.next_shard(node)});
  }
  void add_node(uint32_t shards) {
    const Id128 id{{1, static_cast<uint8_t>(map_.nodes.size())}};
    map_.nodes.push_back({.id = id, .name = "m", .address = "b"});
    add_device(id, shards);
  }
  SplitLoad load() const {
    SplitLoad load{.group_bytes = std::vector<uint64_t>(map_.group_count()),
                   .ready = std::vector<bool>(map_.group_count(), true)};
    for (const DeviceEntry& device : map_.devices) {
      for (uint32_t shard = 0; shard < device.shards; ++shard) load.shards.push_back({{device.id, shard}, 30 * kGiB});
    }
    return load;
  }
  uint32_t groups_at_rest() {
    for (auto wanted = groups_to_split(map_, load()); !wanted.empty(); wanted = groups_to_split(map_, load())) {
      for (const auto& [parent, first_hash, widens] : wanted) {
        const engine::GroupId child = split_group(map_, parent, first_hash);
        EXPECT_EQ(latest_child(map_, parent), child);
        EXPECT_EQ(latest_child(map_, child), std::nullopt);
      }
      ++map_.epoch;
      EXPECT_TRUE(map_.check());
    }
    return map_.group_count();
  }

  ClusterMap map_;
};

TEST_F(SplitsTest, GroupsFollowTheShardsOfASingleNode) {
  make(20, 5);
  EXPECT_EQ(groups_at_rest(), 20U);
  make(16, 16);
  EXPECT_EQ(groups_at_rest(), 64U);
  for (int i = 0; i < 3; ++i) add_device(map_.nodes[0].id, 16);
  EXPECT_EQ(groups_at_rest(), 256U);
}

TEST_F(SplitsTest, GroupsFollowTheNodesOnceThereIsAChoice) {
  make(16, 2);
  map_.replicas = 3;
  add_node(2);
  add_node(2);
  EXPECT_EQ(groups_at_rest(), 16U);
  add_node(2);
  map_.nodes.back().draining = true;
  EXPECT_EQ(groups_at_rest(), 16U);
  map_.nodes.back().draining = false;
  EXPECT_EQ(groups_at_rest(), 128U);
}

TEST_F(SplitsTest, ALargeGroupIsSplitWhenItIsReady) {
  make(16, 2);
  SplitLoad seen = load();
  seen.group_bytes[3] = seen.group_bytes[5] = 11 * kGiB;
  seen.group_bytes[4] = 10 * kGiB;
  seen.ready[5] = false;
  EXPECT_EQ(groups_to_split(map_, seen), (std::vector<Cut>{{.group = engine::GroupId(3), .first_hash = 0x3800'0000}}));
}

}  // namespace
}  // namespace cairn::control
