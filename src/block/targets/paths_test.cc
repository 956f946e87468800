#include "block/paths.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "block/cluster/leader_tracker.h"
#include "block/gateways/gateway_wire.h"

namespace cairn::block {
namespace {

int groups_of(const Paths& paths, uint16_t gateway) {
  return static_cast<int>(std::ranges::count(paths.best(), gateway));
}

int changed(const Paths& before, const Paths& after) {
  int count = 0;
  for (size_t i = 0; i < Paths::kGroups; ++i) count += before.best().at(i) != after.best().at(i) ? 1 : 0;
  return count;
}

TEST(Paths, OneGatewayIsTheBestForAll) {
  const Paths paths(Gateway{.number = 3});
  EXPECT_EQ(groups_of(paths, 3), Paths::kGroups);
  EXPECT_EQ(paths.state(1, 3), PathState::optimized);
  EXPECT_EQ(paths.state(1, 4), PathState::inaccessible);
}

TEST(Paths, WhoeverComesOrGoesMovesAsFewGroupsAsPossible) {
  Paths paths(Gateway{.number = 1});
  for (uint16_t number = 2; number <= 4; ++number) {
    const Paths before = paths;
    paths.add({.number = number});
    EXPECT_EQ(groups_of(paths, number), Paths::kGroups / number);
    EXPECT_EQ(changed(before, paths), Paths::kGroups / number) << "groups moved between the others";
  }
  const Paths before = paths;
  paths.remove(2);
  EXPECT_EQ(changed(before, paths), groups_of(before, 2));
  for (const uint16_t number : std::to_array<uint16_t>({1, 3, 4}))
    EXPECT_GE(groups_of(paths, number), Paths::kGroups / 3);
  EXPECT_EQ(paths.state(1, 2), PathState::inaccessible);
}

TEST(Paths, EachTargetUsesFewOfManyGatewaysAndTogetherTheyUseAll) {
  Paths all;
  for (uint16_t number = 1; number <= Paths::kMostGateways; ++number) {
    all.add({.number = number});
    if (number == Paths::kGroups) EXPECT_EQ(all.of_target("any", 1), all);
  }
  Paths fewer = all;
  fewer.remove(7);
  std::map<uint16_t, int> preferred;
  for (int target = 0; target < 1000; ++target) {
    const std::string name = "vm" + std::to_string(target);
    const Paths paths = all.of_target(name, 0);
    ASSERT_EQ(paths.gateways().size(), Paths::kGroups);
    for (const uint16_t best : paths.best()) preferred[best] += paths.serves(best) ? 1 : 0;
    EXPECT_EQ(all.of_target(name, 200).best(), paths.best()) << "gateways must agree";
    EXPECT_NE(all.of_target(name, 200).state(1, 200), PathState::inaccessible);
    if (!paths.serves(7)) EXPECT_EQ(fewer.of_target(name, 0), paths);
  }
  ASSERT_EQ(preferred.size(), Paths::kMostGateways);
  for (const auto& [number, groups] : preferred) EXPECT_NEAR(groups, 63, 45) << number;
}

TEST(Paths, WithoutGatewaysNobodyIsTheBest) {
  Paths paths(Gateway{.number = 1});
  paths.remove(1);
  EXPECT_EQ(groups_of(paths, 0), Paths::kGroups);
  paths.add({.number = 7});
  EXPECT_EQ(groups_of(paths, 7), Paths::kGroups);
}

TEST(Paths, WhatAnotherOneSaysMustNameGatewaysThatAreThere) {
  std::array<uint16_t, Paths::kGroups> best{};
  best.fill(9);
  best[0] = 2;
  const Paths paths({{2, {.number = 2}}}, best);
  EXPECT_EQ(paths.state(1, 2), PathState::optimized);
  EXPECT_EQ(paths.state(2, 2), PathState::non_optimized);
  EXPECT_EQ(groups_of(paths, 9), 0);
}

TEST(Paths, ANarrowVolumeHasOneOptimizedPathWithOrWithoutItsLeader) {
  Paths paths;
  for (uint16_t number = 1; number <= 40; ++number) paths.add({.number = number});
  const auto optimized = [&paths](std::optional<WindowKey> window) {
    std::vector<uint16_t> found;
    for (const auto& [own, gateway] : paths.gateways()) {
      const PathState state = paths.of_target("vm", own).state(paths.current_group({}, window), own);
      if (state == PathState::optimized) found.push_back(own);
    }
    return found;
  };
  for (uint16_t leader = 40; leader > 1; --leader) {
    paths.set_leaders(WindowLeaders({{7, leader}, {8, 0}}));
    EXPECT_EQ(optimized(7), std::vector{leader});
    EXPECT_EQ(optimized(8), optimized(std::nullopt));
    paths.remove(leader);
    EXPECT_EQ(optimized(7).size(), 1U);
  }
}

TEST(Paths, AWindowFollowsTheLeaderOfMostOfIt) {
  control::ClusterMap map;
  map.pools.emplace_back();
  // Window 2 is cut at a quarter, window 5 in halves, and the last one at three quarters.
  for (const uint32_t first : {0x0U, 0x24000U, 0x58000U, 0xffffc000U}) {
    if (!map.groups.empty()) map.groups.back().range.last = first - 1;
    map.pools[0].groups.emplace_back(map.group_count());
    map.groups.emplace_back().range.first = first;
  }
  const WindowLeaders leaders = find_window_leaders(map, std::to_array<uint16_t>({1, 2, 3, 4}));
  EXPECT_EQ(leaders, WindowLeaders({{0, 1}, {2, 2}, {5, 0}, {6, 3}}));

  HostUpdate sent{.paths = Paths(Gateway{.number = 1})};
  sent.paths->set_leaders(leaders);
  HostUpdate received;
  ASSERT_TRUE(decode_update(encode_update(sent).front(), received));
  EXPECT_EQ(received.paths, sent.paths);
  sent.paths->set_leaders(WindowLeaders({{5, 1}, {2, 1}}));
  EXPECT_EQ(decode_update(encode_update(sent).front(), received).code(), Errc::corrupt);
}

}  // namespace
}  // namespace cairn::block
