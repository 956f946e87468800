#include "cluster/planner/volume_planner.h"

#include <gtest/gtest.h>

#include <cmath>
#include <cstdlib>

#include "cluster/planner/places.h"
#include "cluster/planner/split_planner.h"
#include "cluster/pool_summary.h"
#include "cluster/testing/model_volumes.h"

namespace cairn::cluster {
namespace {

constexpr auto kModelShard = static_cast<double>(ModelVolumes::kShardBytes);
// The engine keeps the rest of a shard from clients.
constexpr double kRefusedAbove = 0.97;

size_t shards_of_window(const ModelVolumes& model, engine::Window window) {
  std::set<std::pair<Id128, uint32_t>> shards;
  for (const engine::GroupId group : model.groups_of(window)) {
    for (const auto& place : model.cluster.map.groups[group.value].replicas) shards.emplace(place.device, place.shard);
  }
  return shards.size();
}

// By Zipf's law, in random order, and adding up to about 1.
std::vector<double> skewed_shares(ModelVolumes& model, size_t count, double largest) {
  std::vector<double> shares;
  double sum = 0;
  for (double first_rank = 1; shares.empty() || shares.front() / sum > largest; ++first_rank) {
    shares.clear();
    sum = 0;
    for (size_t i = 0; i < count; ++i) sum += shares.emplace_back(1 / (first_rank + static_cast<double>(i)));
  }
  for (size_t i = 0; i < count; ++i) {
    std::swap(shares[i], shares[i + model.rng.below(count - i)]);
    shares[i] /= sum;
  }
  return shares;
}

// Noise may still push a node or a reactor over a threshold that it was close to, but no such move is undone.
void expect_no_flapping(ModelVolumes& model, int ticks) {
  std::vector<std::vector<control::ReplicaEntry>> leaders(model.cluster.map.group_count());
  const uint32_t copies = model.cluster.copies;
  size_t changes = 0;
  for (int tick = 0; tick < ticks; ++tick) {
    for (size_t group = 0; group < leaders.size(); ++group) {
      const control::ReplicaEntry& leader = model.cluster.map.groups[group].replicas.front();
      if (tick > 0 && leaders[group].back() == leader) continue;
      EXPECT_EQ(std::ranges::count(leaders[group], leader), 0) << "group " << group;
      leaders[group].push_back(leader);
      changes += tick > 0 ? 1 : 0;
    }
    model.run(1);
  }
  EXPECT_LE(changes, leaders.size() / 50);
  EXPECT_LE(model.cluster.copies - copies, leaders.size() / 50);
}

// Each volume grows during its own half of the time. The largest takes a tenth of the pool. The busiest has 0.9 of a
// node's mean load: one with more than the limit would exceed it alone, since it stays on one node.
void fill_with_skewed_volumes(ModelVolumes model, size_t count, int ticks) {
  const control::ClusterMap& map = model.cluster.map;
  const auto nodes = static_cast<double>(map.nodes.size());
  const double net_bytes = kModelShard * nodes * map.devices.front().shards / map.replicas;
  model.noise = 0.3;
  const std::vector<double> sizes = skewed_shares(model, count, 0.1);
  const std::vector<double> loads = skewed_shares(model, count, 0.9 / nodes);
  std::map<engine::Window, std::pair<double, double>> growth;
  for (size_t i = 0; i < count; ++i) {
    const double bytes = 0.85 * net_bytes * sizes[i];
    const uint32_t width = bytes > kModelShard / 4 ? 4 : bytes > kModelShard / 16 ? 2 : 1;
    growth[model.add({.load = 200'000 * nodes * loads[i]}, width)] = {bytes, model.uniform()};
  }
  for (int tick = 1; tick <= ticks; ++tick) {
    for (const auto& [window, plan] : growth)
      model.volumes[window].bytes = plan.first * std::clamp(2.0 * tick / ticks - plan.second, 0.0, 1.0);
    model.run(1);
    ASSERT_LT(model.fullest_shard(), kRefusedAbove) << "at tick " << tick;
  }
  model.settle();
  EXPECT_LT(model.fullest_shard(), kRefusedAbove);
  // With one replica, load moves only with its data, for which a pool this full has no room.
  const bool balances_load = map.replicas > 1;
  if (balances_load) EXPECT_LE(model.load_ratio(), 1.3);
  EXPECT_LT(static_cast<double>(model.cluster.copied_bytes), map.replicas * net_bytes);
  expect_no_flapping(model, ticks / 2);
  if (balances_load) EXPECT_LE(model.load_ratio(), 1.3);
}

bool runs_full_tests() { return std::getenv("CAIRN_TEST_FULL") != nullptr; }

TEST(VolumePlannerTest, SkewedVolumesFillASmallClusterEvenly) { fill_with_skewed_volumes(ModelVolumes(4, 2), 40, 60); }

TEST(VolumePlannerTest, AThousandSkewedVolumesFillTwentyNodesEvenly) {
  if (!runs_full_tests()) GTEST_SKIP() << "set CAIRN_TEST_FULL";
  fill_with_skewed_volumes(ModelVolumes(20, 4), 1000, 500);
}

TEST(VolumePlannerTest, SkewedVolumesFillPoolsWithOtherRules) {
  if (!runs_full_tests()) GTEST_SKIP() << "set CAIRN_TEST_FULL";
  using enum control::FailureDomain;
  for (const control::ReplicaRule rule : {control::ReplicaRule{1, node}, {2, node}, {3, rack}, {2, device}}) {
    SCOPED_TRACE(::testing::Message() << rule.replicas << " by " << name_of(rule.domain));
    ModelVolumes model(6, 2, 2, rule.replicas);
    for (uint32_t i = 0; i < 6; ++i) model.cluster.map.nodes[i].rack = std::to_string(i / 2);
    model.cluster.map.pools.front().domain = rule.domain;
    model.settle();
    fill_with_skewed_volumes(std::move(model), 100, 200);
  }
}

TEST(VolumePlannerTest, AWindowGetsItsWidthOnDifferentShardsOfOneLeader) {
  for (const uint32_t replicas : {1, 3}) {
    ModelVolumes model(3, 4, 1, replicas);
    const engine::Window window = model.add({.bytes = 1e9, .load = 500}, 4);
    const std::set<Id128> leader = model.leaders_of(window);
    model.settle();
    EXPECT_EQ(model.groups_of(window).size(), 4U);
    EXPECT_EQ(model.leaders_of(window), leader);
    EXPECT_EQ(shards_of_window(model, window), 4 * replicas);
  }
}

TEST(VolumePlannerTest, AMirrorOnOneNodePutsAWindowOnDifferentShards) {
  ModelVolumes model(1, 2, 1, 2);
  model.cluster.map.replicas = 0;
  model.cluster.map.pools.front().replicas = 2;
  model.cluster.add_device(0);
  const engine::Window window = model.add({.bytes = 1e7}, 2);
  model.settle();
  EXPECT_EQ(shards_of_window(model, window), 4U);
}

TEST(VolumePlannerTest, AMoveWithinANodeEndsIfTheReplacementFailsBeforeTheSwap) {
  for (const bool node_is_lost : {false, true}) {
    ModelVolumes model(3, 2);
    control::ClusterMap& map = model.cluster.map;
    const Id128 node = ModelCluster::node_id(2);
    const Id128 device = model.cluster.add_device(2);
    model.cluster.failed[device] = seconds(1);
    if (node_is_lost) model.cluster.down[node] = seconds(3600);
    std::vector<uint32_t> kept = map.groups[1].members;
    add_member(map.groups[1], {.device = device});
    for (size_t i = 0; i < kept.size(); ++i) {
      if (map.locate(map.groups[1].replicas[i])->node == node) map.groups[1].replaced = kept[i];
    }
    map.groups[1].leaving = {map.groups[1].replaced};
    if (node_is_lost) std::erase(kept, map.groups[1].replaced);
    model.settle();
    EXPECT_TRUE(map.groups[1].leaving.empty());
    EXPECT_TRUE(std::ranges::is_permutation(map.groups[1].members, kept));
  }
}

TEST(VolumePlannerTest, ClonesSpreadAndOneBusyVolumeStays) {
  ModelVolumes model(4, 2);
  const engine::Window window = model.add({.bytes = 1e10, .load = 500'000});
  const std::set<Id128> leader = model.leaders_of(window);
  model.settle();
  EXPECT_EQ(model.groups_of(window).size(), 1U);
  EXPECT_EQ(model.leaders_of(window), leader);

  model.volumes[window].clones = 100;
  model.settle();
  EXPECT_EQ(model.leaders_of(window).size(), 4U);
  EXPECT_LE(model.load_ratio(), 1.3);
  EXPECT_EQ(leading_node(model.cluster.map, control::kDefaultPool, window), std::nullopt);

  model.volumes[window].clones = 1;
  model.settle();
  EXPECT_EQ(model.leaders_of(window).size(), 1U);
}

TEST(VolumePlannerTest, BusyVolumesInOneGroupGetAReactorEach) {
  ModelVolumes model(3, 2);
  model.noise = 0.5;
  for (engine::Window window = 10; window < 16; ++window) model.volumes[window] = {.bytes = 1e9, .load = 100'000};
  model.settle();
  std::set<std::pair<Id128, uint16_t>> reactors;
  for (const auto& [window, volume] : model.volumes) {
    const auto leader = model.leader_of(model.groups_of(window).front());
    reactors.emplace(leader.node, leader.poll_group);
  }
  EXPECT_EQ(reactors.size(), 6U);
  model.run(50);
  EXPECT_EQ(model.run(200), 0U);
}

TEST(VolumePlannerTest, AWindowKeepsOneLeaderThroughTwoFailures) {
  ModelVolumes model(5, 2);
  const engine::Window window = model.add({.bytes = 1e10, .load = 50'000}, 8);
  model.settle();
  for (int failure = 0; failure < 2; ++failure) {
    model.cluster.down[*model.leaders_of(window).begin()] = seconds(3600);
    EXPECT_EQ(model.leaders_of(window).size(), 1U);
    model.settle();
    EXPECT_EQ(model.leaders_of(window).size(), 1U);
  }
}

TEST(VolumePlannerTest, AWindowGathersAfterElectionsOnDifferentNodes) {
  ModelVolumes model(3, 2);
  const engine::Window window = model.add({.bytes = 1e9}, 4);
  model.settle();
  swap_ranks(model.cluster.map.groups[model.groups_of(window).back().value], 1, 2);
  model.cluster.down[*model.leaders_of(window).begin()] = seconds(5);
  ASSERT_EQ(model.leaders_of(window).size(), 2U);
  model.settle();
  EXPECT_EQ(model.leaders_of(window).size(), 1U);
}

TEST(VolumePlannerTest, OneVolumeOutgrowsItsShardWhileANodeIsDown) {
  for (const uint32_t nodes : {3, 4}) {
    ModelVolumes model(nodes, 4);
    const engine::Window window = model.add({.load = 50'000});
    model.cluster.down[ModelCluster::node_id(2)] = seconds(5);
    while (model.volumes[window].bytes < 2.8 * kModelShard) {
      model.volumes[window].bytes += kModelShard / 40;
      model.run(1);
      ASSERT_LT(model.fullest_shard(), kRefusedAbove) << nodes << " nodes";
    }
    model.cluster.down.clear();
    model.settle();
    EXPECT_LT(model.fullest_shard(), kRefusedAbove);
  }
}

TEST(VolumePlannerTest, OneVolumeOutgrowsItsNodesWhileOneOfThemIsAbsent) {
  for (const bool in_maintenance : {false, true}) {
    SCOPED_TRACE(in_maintenance ? "in maintenance" : "down");
    ModelVolumes model(5, 1);
    const engine::Window window = model.add({.load = 50'000});
    model.settle();
    const Id128 absent = *model.leaders_of(window).begin();
    model.cluster.down[absent] = seconds(in_maintenance ? 3600 : 5);
    if (in_maintenance)
      std::ranges::find(model.cluster.map.nodes, absent, &control::NodeEntry::id)->maintenance_until_unix_s = 86'400;
    model.cluster.fewest_working = 100;
    while (model.volumes[window].bytes < 1.05 * kModelShard) {
      model.volumes[window].bytes += kModelShard / 100;
      model.run(1);
      ASSERT_LT(model.fullest_shard(), kRefusedAbove);
    }
    model.settle();
    EXPECT_EQ(model.cluster.fewest_working, 3U);
    model.cluster.down.clear();
    model.settle();
    EXPECT_LT(model.fullest_shard(), kRefusedAbove);
  }
}

TEST(VolumePlannerTest, AnAbsentReplicaStaysIfReplacingItMakesNoRoom) {
  ModelVolumes model(4, 1);
  const engine::Window window = model.add({});
  model.settle();
  const Id128 absent = *model.leaders_of(window).begin();
  model.cluster.down[absent] = seconds(5);
  model.volumes[window].bytes = 0.75 * kModelShard;
  model.settle();
  EXPECT_EQ(model.cluster.copied_bytes, 0U);

  Survey seen = model.cluster.survey();
  seen.nodes.at(*model.leaders_of(window).begin()).report->shards.front().reserve_bytes = ModelVolumes::kShardBytes / 5;
  control::ClusterMap planned = seen.map;
  plan_volumes(seen, assess(seen), planned);
  EXPECT_TRUE(std::ranges::any_of(planned.groups, [](const auto& group) { return group.replicas.size() == 4; }));

  // Nearly full shards give replicas to the fourth node.
  while (model.volumes[window].bytes < 1.1 * kModelShard) {
    model.volumes[window].bytes += kModelShard / 100;
    model.run(1);
    ASSERT_LT(model.fullest_shard(), kRefusedAbove);
  }
  model.settle();
  const control::ClusterMap& map = model.cluster.map;
  for (const engine::GroupId group : model.groups_of(window)) {
    const auto& places = map.groups[group.value].replicas;
    EXPECT_EQ(places.size(), 3U);
    EXPECT_EQ(std::ranges::count_if(places, [&](const auto& place) { return map.locate(place)->node == absent; }), 1);
  }
  model.cluster.down.clear();
  model.settle();
  EXPECT_LT(model.fullest_shard(), kRefusedAbove);
}

TEST(VolumePlannerTest, ADegradedGroupOnAFullShardIsSplitToFitElsewhere) {
  ModelVolumes model(4, 1);
  const engine::Window window = model.add({});
  model.settle();
  model.cluster.down[*model.leaders_of(window).begin()] = seconds(5);
  model.volumes[window].bytes = 0.3 * kModelShard;
  model.run(1);
  const auto splits_at = [&](double leader_fill, double other_fill) {
    Survey seen = model.cluster.survey();
    for (auto& [id, node] : seen.nodes) {
      const double fill = model.leaders_of(window).contains(id) ? leader_fill : other_fill;
      if (!node.report) continue;
      ShardReport& shard = node.report->shards.front();
      shard.reserve_bytes = static_cast<uint64_t>(fill * kModelShard) - shard.used_bytes;
    }
    return plan_splits(seen, assess(seen)).has_value();
  };
  EXPECT_FALSE(splits_at(0.85, 0.7));
  EXPECT_TRUE(splits_at(0.95, 0.7));
  EXPECT_FALSE(splits_at(0.95, 0.95));
}

TEST(VolumePlannerTest, ANewNodeTakesWholeWindows) {
  ModelVolumes model(3, 2);
  for (int i = 0; i < 16; ++i) model.add({.bytes = kModelShard / 16, .load = 20'000}, 2);
  model.settle();
  model.cluster.add_node(2, ModelVolumes::kShardBytes);
  model.settle();
  EXPECT_LE(model.load_ratio(), 1.3);
  EXPECT_LT(model.fullest_shard(), 0.45);
  for (const auto& [window, volume] : model.volumes) EXPECT_EQ(model.leaders_of(window).size(), 1U);
}

// As the catalog does, it gives a new volume the group that has the fewest.
TEST(VolumePlannerTest, GroupsStayBoundedUnderChurn) {
  constexpr uint32_t kVolumes = 24;
  ModelVolumes model(3, 2);
  const control::ClusterMap& map = model.cluster.map;
  for (uint32_t generation = 0; generation < 15; ++generation) {
    model.volumes.clear();
    for (uint32_t i = 0; i < kVolumes; ++i) {
      const engine::HashRange range = map.groups[(generation + i) % map.group_count()].range;
      const auto hash = static_cast<uint32_t>(range.first + model.rng.below(range.size()));
      model.volumes[control::window_of_hash(hash)] = {kModelShard / 12 * model.uniform(), 5e4 * model.uniform()};
    }
    model.run(8);
  }
  EXPECT_GT(map.group_count(), 16U);
  EXPECT_LE(map.group_count(), kVolumes);
}

TEST(VolumePlannerTest, TheFullestShardDoesNotLimitTheAvailableSpace) {
  ModelVolumes model(3, 4);
  model.add({.bytes = 0.8 * kModelShard});
  model.run(1);
  const Survey seen = model.cluster.survey();
  const auto available = static_cast<double>(summarise_pools(seen, assess(seen)).front().capacity.available_bytes);
  EXPECT_NEAR(available / kModelShard, 4 * 0.9 - 0.8, 0.01);
}

TEST(VolumePlannerTest, AReportCarriesTheUsage) {
  const NodeReport report{.replicas = {{.usage = {1, seconds(2), 3, true, {{4, 5, 6, 7}, {65'535, 8, 9, 0}}}}, {}}};
  EXPECT_EQ(*NodeReport::decode(report.encode()), report);
}

}  // namespace
}  // namespace cairn::cluster
