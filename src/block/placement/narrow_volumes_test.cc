// Narrow volumes: their ids, widths and windows, and the groups that their jobs depend on.
#include <gtest/gtest.h>

#include <array>
#include <set>
#include <string>
#include <utility>

#include "base/units.h"
#include "block/placement/window_choice.h"
#include "block/testing/block_world.h"
#include "control/pools.h"
#include "control/sealed.h"
#include "control/windows.h"

namespace cairn::block {
namespace {

TEST(NarrowIds, NoIdOfAReleaseChangesItsHash) {
  const LayerId wide{family_in(control::kDefaultPool, UINT64_MAX), 1};
  const engine::ChunkId of_volume = wide.chunk(kMaxVolumeBytes / kChunk - 1);
  const engine::ChunkId of_file =
      control::VersionedChunk{.family = (UINT64_MAX >> 9) + UINT32_MAX, .version = 1, .number = UINT32_MAX}.id();
  engine::ChunkId of_object;
  of_object.bytes.fill(0xff);
  of_object.bytes[0] = engine::kFirstVersionedTag - 1;
  for (const engine::ChunkId id : {of_volume, of_file, of_object})
    EXPECT_EQ(engine::chunk_hash(id), engine::versionless_hash(id));
  EXPECT_EQ(LayerId::of_chunk(of_volume), wide);
}

TEST(NarrowIds, ChunksSpreadEvenlyOverTheirWindow) {
  const LayerId layer{narrow_family_in(control::PoolId(63), 0x1234, 0), 5};
  EXPECT_EQ(layer.pool(), control::PoolId(63));
  EXPECT_EQ(LayerId::of_chunk(layer.chunk(9)), layer);
  EXPECT_EQ(LayerId::number_of_chunk(layer.chunk(9)), 9U);
  EXPECT_EQ(engine::chunk_hash(layer.chunk(1)), 0x12341e37U) << "the hash is part of the format";
  for (const uint32_t stride : {1U, 32U}) {
    std::array<int, 4> quarters{};
    for (uint32_t i = 0; i < 400; ++i) ++quarters.at((engine::chunk_hash(layer.chunk(i * stride)) - 0x12340000) >> 14);
    for (const int chunks : quarters) EXPECT_NEAR(chunks, 100, 6);
  }
}

TEST(NarrowDefault, GrowsWithTheSizeAndOnSmallDevices) {
  PoolSurvey large{.shard_bytes = 1024 * kGiB, .node_bytes = 16384 * kGiB};
  EXPECT_EQ(default_width(large, kGiB), 1U);
  EXPECT_EQ(default_width(large, 100 * kGiB), 1U);
  EXPECT_EQ(default_width(large, 2048 * kGiB), 8U);
  EXPECT_EQ(default_width(large, 9000 * kGiB), kWidthAll);
  EXPECT_EQ(width_for_size(large, kMaxVolumeBytes), 32U);
  EXPECT_EQ(default_width({.shard_bytes = kGiB, .node_bytes = 4 * kGiB}, kGiB), 4U);
  EXPECT_EQ(default_width({}, kGiB), kWidthAll);
  large.has_hard_disks = true;
  EXPECT_EQ(default_width(large, kGiB), kWidthAll);
}

class NarrowVolumes : public ::testing::Test, private PoolSurveyor {
 protected:
  // Three nodes, which lead the groups in turn.
  void SetUp() override {
    control::ClusterMap map = world_.client.map();
    for (const uint8_t number : {uint8_t{101}, uint8_t{102}}) {
      const Id128 id{{number}};
      map.nodes.push_back({.id = id, .name = std::to_string(number), .address = {}});
      map.devices.push_back({.id = id, .node = id, .shards = 1});
    }
    for (size_t i = 0; i < map.groups.size(); ++i) map.groups[i].replicas = {{map.devices[i % 3].id, 0}};
    publish(std::move(map));
    world_.stop();
    world_.surveyor = this;
    world_.start();
  }
  void publish(control::ClusterMap map) {
    ++map.epoch;
    world_.client.set_map(std::move(map));
  }
  // Halves the window's groups until it has its width.
  void split_as_wanted() {
    control::ClusterMap map = world_.client.map();
    for (const auto& [pool, window, width] : world_.manager->missing_widths()) {
      while (control::groups_of_window(map, pool, window).size() < width)
        control::split_group(map, control::groups_of_window(map, pool, window).front());
    }
    publish(std::move(map));
  }
  Result<void> create(std::string name, std::optional<uint32_t> width = {}) {
    return world_.run(&VolumeManager::create, NewVolume{.name = std::move(name), .bytes = 8 * kChunk, .width = width});
  }
  Result<void> widen(std::string name, uint32_t width) {
    return world_.run(&VolumeManager::widen, std::move(name), width);
  }
  Result<void> remove(std::string name) { return world_.run(&VolumeManager::remove, std::move(name), true); }
  const VolumeRecord& record(const char* name) const { return world_.manager->catalog().volumes.at(name); }
  VolumePlacement placement(const char* name) const { return world_.manager->placement_of(record(name)); }

  const std::string sector_ = std::string(512, 'a');
  PoolSurvey survey_{.shard_bytes = 3 * kGiB, .node_bytes = 24 * kGiB};
  BlockWorld world_;

 private:
  Task<PoolSurvey> survey_pool(control::PoolId /*pool*/) override { co_return survey_; }
  void on_width_raised() override {}
};

TEST_F(NarrowVolumes, NewOnesGetDifferentLeadersAndAvoidTroubledGroups) {
  survey_.unavailable = {engine::GroupId(1)};
  survey_.nearly_full = {engine::GroupId(2)};
  std::set<std::string> leaders;
  for (const char* name : {"a", "b", "c"}) {
    ASSERT_TRUE(create(name));
    ASSERT_EQ(placement(name).groups.size(), 1U);
    EXPECT_GT(placement(name).groups.front().value, 2U);
    leaders.insert(placement(name).preferred_node);
  }
  EXPECT_EQ(leaders.size(), 3U);
}

TEST_F(NarrowVolumes, AReleaseRefusesTheirRecords) {
  ASSERT_TRUE(create("v", 2));
  EXPECT_EQ(*VolumeRecord::decode(record("v").encode()), record("v"));
  EXPECT_EQ(control::unseal(32, 2, "volume", record("v").encode()).code(), Errc::unsupported);
  EXPECT_EQ(control::unseal(34, 2, "layer", LayerRecord{record("v").layer}.encode()).code(), Errc::unsupported);
}

TEST_F(NarrowVolumes, AWidthOnlyGrowsAndTheDefaultFollowsTheSize) {
  ASSERT_TRUE(create("default"));
  ASSERT_TRUE(create("fixed", 1));
  ASSERT_TRUE(create("wide", kWidthAll));
  for (const char* name : {"default", "fixed"})
    ASSERT_TRUE(world_.run(&VolumeManager::resize, std::string(name), 3 * kGiB, false));
  world_.stop();
  world_.start();
  EXPECT_EQ(placement("default").width, 4U);
  EXPECT_EQ(placement("fixed").width, 1U);
  EXPECT_EQ(world_.manager->missing_widths().size(), 1U);
  for (const uint32_t width : {0U, 2U, 257U, kWidthAll})
    EXPECT_EQ(widen("default", width).code(), Errc::invalid_argument);
  EXPECT_EQ(widen("wide", 4).code(), Errc::invalid_argument);
  EXPECT_EQ(world_.clone_range("fixed", "wide", {0, kChunk}).code(), Errc::unsupported);
}

TEST_F(NarrowVolumes, ClonesSurviveWideningAndNeedNoOtherGroup) {
  ASSERT_TRUE(create("v"));
  for (uint64_t chunk = 0; chunk < 8; ++chunk) ASSERT_TRUE(world_.write("v", chunk * kChunk, sector_));
  ASSERT_TRUE(world_.clone("c", "v", ""));
  ASSERT_TRUE(widen("v", 2));
  split_as_wanted();
  const auto groups = placement("c").groups;
  ASSERT_EQ(groups.size(), 2U);
  std::set<engine::GroupId> others;
  for (uint32_t group = 1; group < world_.client.group_count(); ++group) others.emplace(group);
  for (const engine::GroupId group : groups) others.erase(group);
  world_.client.lose_chunks(others);
  world_.client.set_missing(others);
  EXPECT_FALSE(world_.manager->may_have_lost(record("c")));

  ASSERT_TRUE(remove("v"));
  world_.loop.run_for(seconds(60));
  EXPECT_EQ(world_.manager->layers_to_clean(), 0U);
  EXPECT_EQ(*world_.run(&VolumeManager::mapped_bytes, std::string("c")), 8 * kChunk);
  for (uint64_t chunk = 0; chunk < 8; ++chunk) EXPECT_EQ(*world_.read("c", chunk * kChunk, 512), sector_);
  world_.client.lose_chunks({groups.back()});
  EXPECT_TRUE(world_.manager->may_have_lost(record("c")));
}

TEST_F(NarrowVolumes, AReadProbesSnapshotsBeforeItAsksOneForData) {
  ASSERT_TRUE(create("v", 1));
  ASSERT_TRUE(world_.write("v", 0, sector_));
  for (const char* name : {"a", "b", "c"}) {
    ASSERT_TRUE(world_.write("v", kChunk, sector_));
    ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string(name)));
  }
  const auto calls_to_read = [&](uint64_t offset, const std::string& expected) {
    constexpr auto kRead = client::MemoryClient::Operation::chunk_read;
    const uint64_t before = world_.client.calls(kRead);
    EXPECT_EQ(*world_.read("v", offset, 512), expected);
    return world_.client.calls(kRead) - before;
  };
  EXPECT_EQ(calls_to_read(0, sector_), 5U);  // its own layer, three probes, the data
  EXPECT_EQ(calls_to_read(0, sector_), 2U);
  EXPECT_EQ(calls_to_read(2 * kChunk, std::string(512, '\0')), 4U);
}

TEST_F(NarrowVolumes, TheGroupsOfADeletedOneAreReused) {
  std::set<uint32_t> group_counts;
  for (int round = 0; round < 4; ++round) {
    ASSERT_TRUE(create("v", 4));
    split_as_wanted();
    group_counts.insert(world_.client.group_count());
    ASSERT_TRUE(remove("v"));
  }
  EXPECT_EQ(group_counts.size(), 1U);
}

}  // namespace
}  // namespace cairn::block
