#include "control/windows.h"

#include <gtest/gtest.h>

#include <set>

#include "base/units.h"
#include "control/balance.h"
#include "control/map_delta.h"
#include "control/pools.h"
#include "control/splits.h"

namespace cairn::control {
namespace {

class WindowsTest : public ::testing::Test {
 protected:
  static constexpr Id128 kNode{{1}};
  static constexpr Id128 kDevice{{2}};

  void make(uint32_t groups) {
    map_ = *make_single_node_map(Id128{{9}}, {.id = kNode, .name = "n", .address = "a", .poll_groups = 4},
                                 {{.id = kDevice, .node = kNode, .shards = 4}}, groups);
  }
  // Each map must also arrive as a delta.
  void widen(engine::Window window, uint32_t width) {
    ASSERT_TRUE(widen_window(map_, kDefaultPool, window, width));
    for (int round = 0; round < 20 && !map_.pools.front().pending_widths.empty(); ++round) {
      const ClusterMap before = map_;
      apply_cuts(map_, groups_to_split(map_, {.group_bytes = std::vector<uint64_t>(map_.group_count()),
                                              .ready = std::vector<bool>(map_.group_count(), true)}));
      ++map_.epoch;
      const auto received = apply_update(before, diff(before, map_));
      ASSERT_TRUE(received) << received.error().message();
      EXPECT_EQ(*received, map_);
    }
    EXPECT_TRUE(map_.pools.front().pending_widths.empty());
  }
  std::span<const engine::GroupId> groups(engine::Window window) const {
    return groups_of_window(map_, kDefaultPool, window);
  }

  ClusterMap map_;
};

TEST_F(WindowsTest, AWindowIsCutIntoEqualGroupsOfItsOwn) {
  make(16);
  for (const auto& [window, width] : std::map<engine::Window, uint32_t>{{0, 2}, {1, 3}, {5000, 7}, {65'535, 16}}) {
    widen(window, width);
    ASSERT_EQ(groups(window).size(), width);
    for (const engine::GroupId group : groups(window)) {
      EXPECT_NEAR(static_cast<double>(map_.range_of(group).size()), 65'536.0 / width, 2);
      EXPECT_EQ(gathered_with(map_, group).size(), width);
    }
    EXPECT_EQ(leading_node(map_, kDefaultPool, window), kNode);
  }
  EXPECT_TRUE(gathered_with(map_, groups(2).front()).empty());
}

TEST_F(WindowsTest, AWidthOnlyGrows) {
  make(3);
  constexpr engine::Window kInTwoGroups = 65'536 / 3;
  for (const uint32_t width : {3, 4, 9}) {
    widen(kInTwoGroups, width);
    EXPECT_EQ(groups(kInTwoGroups).size(), width);
    EXPECT_EQ(gathered_with(map_, groups(kInTwoGroups).front()).size(), width);
  }
  const ClusterMap before = map_;
  widen(kInTwoGroups, 2);
  EXPECT_EQ(map_, before);
}

TEST_F(WindowsTest, BadWidthsAreRefused) {
  make(16);
  EXPECT_EQ(widen_window(map_, kDefaultPool, 1, 0).code(), Errc::invalid_argument);
  EXPECT_EQ(widen_window(map_, kDefaultPool, 1, kMaxWindowWidth + 1).code(), Errc::invalid_argument);
  EXPECT_EQ(widen_window(map_, PoolId(1), 1, 2).code(), Errc::not_found);
}

TEST_F(WindowsTest, ASingleNodePutsAWindowOnDifferentShards) {
  make(16);
  widen(100, 4);
  Load load;
  for (uint32_t shard = 0; shard < 4; ++shard) load.shards.push_back({{kDevice, shard}, kGiB, kGiB});
  for (int moves = 0; const auto move = *next_move(map_, load); ++moves) {
    ASSERT_LT(moves, 3);
    map_.groups[move->group.value].replicas = {move->to};
  }
  std::set<uint32_t> shards;
  for (const engine::GroupId group : groups(100)) shards.insert(map_.locate(group)->shard);
  EXPECT_EQ(shards.size(), 4U);
}

}  // namespace
}  // namespace cairn::control
