#include "control/map_delta.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "base/rng.h"
#include "control/map_history.h"
#include "control/pools.h"

namespace cairn::control {
namespace {

ClusterMap first_delta_map(Rng& rng, uint32_t groups) {
  const Id128 node = Id128::random(rng);
  ClusterMap map = *make_single_node_map(Id128::random(rng), {.id = node, .name = "first", .address = "a"},
                                         {{.id = Id128::random(rng), .node = node, .shards = 4}}, groups);
  return map;
}

// Every kind of change that leaves a valid map.
void edit_at_random(ClusterMap& map, Rng& rng) {
  const auto any = [&rng](auto& list) -> auto& { return list[rng.below(list.size())]; };
  const Id128 node = any(map.nodes).id;
  const Id128 device = any(map.devices).id;
  const auto is_on_device = [&](const GroupEntry& group) { return group.replicas.front().device == device; };
  switch (rng.below(11)) {
    case 0:
      map.nodes.push_back({.id = Id128::random(rng), .name = "added", .address = "b"});
      break;
    case 1:
      map.devices.push_back({.id = Id128::random(rng), .node = node, .shards = 2, .first_shard = map.next_shard(node)});
      break;
    case 2:
      if (std::ranges::any_of(map.groups, is_on_device)) break;
      std::erase_if(map.devices, [&](const DeviceEntry& entry) { return entry.id == device; });
      break;
    case 3:
      if (map.next_shard(node) != 0) break;
      std::erase_if(map.nodes, [&](const NodeEntry& entry) { return entry.id == node; });
      map.removed_nodes.push_back(node);
      break;
    case 4:
      any(map.nodes).draining = rng.chance(1, 2);
      any(map.devices).draining = rng.chance(1, 2);
      break;
    case 5:
      std::iter_swap(&map.devices.front(), &any(map.devices));
      std::iter_swap(&map.nodes.back(), &any(map.nodes));
      break;
    case 6:
      split_group(map, engine::GroupId(static_cast<uint32_t>(rng.below(map.groups.size()))));
      break;
    case 7:
      if (map.pools.size() == kMaxPools) break;
      add_pool(map, {.name = std::to_string(map.pools.size())}, {{{.device = device}}, {{.device = device}}});
      break;
    case 8:
      map.rebuild_rate = rng.next();
      any(map.pools).device_class = rng.chance(1, 2) ? "hdd" : "";
      break;
    default:
      any(map.groups).replicas = {{.device = device, .shard = 1}};
  }
}

std::vector<ClusterMap> random_epochs(uint64_t seed) {
  SeededRng rng(seed);
  std::vector<ClusterMap> maps = {first_delta_map(rng, 8)};
  while (maps.size() < 12) {
    ClusterMap next = maps.back();
    for (uint64_t edits = rng.below(6); edits > 0; --edits) edit_at_random(next, rng);
    ++next.epoch;
    maps.push_back(std::move(next));
  }
  return maps;
}

TEST(MapDelta, LeadsFromAnyMapToAnyLaterOne) {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    SCOPED_TRACE(seed);
    const std::vector<ClusterMap> maps = random_epochs(seed);
    std::vector<std::string> chain;
    MapHistory history;
    for (size_t i = 1; i < maps.size(); ++i) {
      chain.push_back(diff(maps[i - 1], maps[i]));
      history.record(maps[i - 1], maps[i]);
    }
    EXPECT_TRUE(apply_deltas(maps.front(), chain).value() == maps.back());
    for (size_t i = 0; i + 1 < maps.size(); ++i) {
      EXPECT_TRUE(apply_update(maps[i], diff(maps[i], maps.back())).value() == maps.back());
      EXPECT_TRUE(apply_update(maps[i], history.update_for(maps.back(), maps[i].epoch)).value() == maps.back());
    }
  }
}

TEST(MapDelta, FitsAnEpochThatTheSenderSkippedOrSaysSo) {
  size_t fitted = 0;
  size_t refused = 0;
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    const std::vector<ClusterMap> maps = random_epochs(seed);
    const auto result = apply_update(maps[8], diff(maps[6], maps.back()));
    EXPECT_TRUE(result ? *result == maps.back() : result.code() == Errc::condition_failed) << seed;
    ++(result ? fitted : refused);
  }
  EXPECT_GT(fitted, refused);
  EXPECT_GT(refused, 0U);
}

TEST(MapDelta, IsRefusedByAnOlderMapAndIgnoredByANewerOne) {
  const std::vector<ClusterMap> maps = random_epochs(1);
  const std::string delta = diff(maps[4], maps[5]);
  EXPECT_EQ(apply_update(maps[3], delta).code(), Errc::condition_failed);
  EXPECT_FALSE(apply_update(maps[5], delta).value().has_value());
  EXPECT_EQ(apply_update(maps[4], delta.substr(1)).code(), Errc::corrupt);
  EXPECT_EQ(apply_update(random_epochs(2)[4], delta).code(), Errc::condition_failed);
}

TEST(MapHistory, GivesASmallDeltaOfALargeMapAndNothingToAReceiverFarBehind) {
  SeededRng rng(1);
  const ClusterMap first = first_delta_map(rng, 20'000);
  ClusterMap second = first;
  second.groups[7].replicas.front().shard = 0;
  second.epoch = 5;
  ClusterMap third = second;
  third.groups[9].replicas.front().shard = 0;
  third.epoch = 6;
  MapHistory history;
  history.record(second, third);
  EXPECT_THAT(history.update_for(third, 5).size(), ::testing::AllOf(::testing::Gt(0U), ::testing::Lt(200U)));
  EXPECT_EQ(history.update_for(third, first.epoch), "");
}

TEST(MapHistory, GivesTheWholeMapToWhoeverHasNone) {
  const ClusterMap first = *make_single_node_map({{1}}, {.id = {{2}}, .name = "n", .address = "a"},
                                                 {{.id = {{3}}, .node = {{2}}, .shards = 1}});
  MapHistory history;
  history.record(ClusterMap(), first);
  EXPECT_EQ(history.update_for(first, 0), first.encode());
}

}  // namespace
}  // namespace cairn::control
