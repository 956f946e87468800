// Layers are cleaned while a node is down, and then some groups are recovered from that node.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "block/testing/block_world.h"
#include "control/pools.h"

namespace cairn::block {
namespace {

class StaleReplica : public ::testing::Test {
 protected:
  static constexpr uint64_t kChunks = 32;

  void SetUp() override {
    ASSERT_TRUE(world_.create("v", kChunks * kChunk));
    for (uint64_t i = 0; i < kChunks; ++i) write(i, 'a');
  }
  void write(uint64_t chunk, char byte) { ASSERT_TRUE(world_.write("v", chunk * kChunk, std::string(512, byte))); }
  // One byte of each chunk, through the reactor that doesn't write.
  std::string content(const std::string& name = "v") {
    std::string bytes;
    for (uint64_t i = 0; i < kChunks; ++i) bytes += world_.read(name, i * kChunk, 512, 1).value()[0];
    return bytes;
  }
  void snapshot(const std::string& name) {
    ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, name));
  }
  void remove_snapshot(const std::string& name) {
    ASSERT_TRUE(world_.run(&VolumeManager::remove_snapshot, std::string("v"), name));
    world_.loop.run_for(seconds(30));
  }
  void stop_node() {
    const auto all = world_.client.all_groups();
    world_.client.set_lagging({all.begin(), all.end()});
    world_.client.save_chunks();
    stale_.clear();
    for (const engine::GroupId group : all) stale_.push_back(world_.client.contents(group));
  }
  // A bit for each group.
  void recover(uint64_t groups) {
    world_.stop();
    for (const engine::GroupId group : world_.client.all_groups()) {
      if ((groups >> group.value & 1) != 0) world_.client.recover_with_saved_chunks(group, stale_[group.value]);
    }
    world_.client.set_lagging({});
    world_.start();
  }
  bool has_backups() const {
    return std::ranges::any_of(world_.client.all_groups(), [this](engine::GroupId group) {
      return std::ranges::any_of(world_.client.contents(group),
                                 [](const auto& item) { return item.first.starts_with("L/backup/"); });
    });
  }
  const Catalog& catalog() const { return world_.manager->catalog(); }

  const std::string original_ = std::string(kChunks, 'a');
  BlockWorld world_;
  std::vector<client::MemoryClient::Map> stale_;
};

TEST_F(StaleReplica, ARunningGatewayFindsTheOlderDataBehindALostClone) {
  snapshot("s");
  stop_node();
  for (uint64_t i = 0; i < kChunks; ++i) ASSERT_TRUE(world_.write("v", i * kChunk + 512, std::string(512, 'b')));
  ASSERT_EQ(content(), original_);
  for (const engine::GroupId group : world_.client.all_groups()) {
    if (group != world_.client.system_group()) world_.client.recover_with_saved_chunks(group, stale_[group.value]);
  }
  EXPECT_EQ(content(), original_);
  for (uint64_t i = 0; i < kChunks; ++i) ASSERT_TRUE(world_.write("v", i * kChunk + 512, std::string(512, 'c')));
  EXPECT_EQ(content(), original_);
}

TEST_F(StaleReplica, SpaceIsFreedAtOnceAndTheRecordsGoWhenTheNodeIsBack) {
  snapshot("s");
  write(0, 'b');
  const std::string before = content();
  stop_node();
  remove_snapshot("s");
  EXPECT_EQ(world_.client.chunks().size(), kChunks);
  EXPECT_EQ(content(), before);
  EXPECT_TRUE(has_backups());
  world_.client.set_lagging({});
  world_.loop.run_for(seconds(30));
  EXPECT_EQ(catalog().layers.size(), 1U);
  EXPECT_FALSE(has_backups());
}

TEST_F(StaleReplica, ARemovedVolumeDoesNotReturnEmpty) {
  snapshot("s");
  stop_node();
  ASSERT_TRUE(world_.clone("c", "v", "s"));
  ASSERT_TRUE(world_.run(&VolumeManager::remove, std::string("v"), true));
  world_.loop.run_for(seconds(30));
  recover(1);
  EXPECT_FALSE(catalog().volumes.contains("v"));
  EXPECT_TRUE(catalog().targets.at("default").members.empty());
  ASSERT_TRUE(catalog().volumes.contains("c"));
  EXPECT_EQ(content("c"), original_);
}

TEST_F(StaleReplica, BothVolumesWithOneNameAreKept) {
  ASSERT_TRUE(world_.create("w", kChunk));
  snapshot("s");
  stop_node();
  ASSERT_TRUE(world_.run(&VolumeManager::rename, std::string("w"), std::string("old")));
  ASSERT_TRUE(world_.clone("w", "v", "s"));
  remove_snapshot("s");
  recover(1);
  EXPECT_EQ(catalog().volumes.size(), 3U);
  EXPECT_EQ(content("w"), original_);
}

TEST_F(StaleReplica, ABackupThatIsOlderThanTheCatalogIsIgnored) {
  snapshot("s");
  stop_node();
  remove_snapshot("s");
  snapshot("later");
  stop_node();
  recover(1);
  EXPECT_EQ(catalog().snapshots.size(), 1U);
}

TEST_F(StaleReplica, ASnapshotsSpaceIsFreedBesideAnUnavailableGroup) {
  const LayerId old = catalog().volumes.at("v").layer;
  snapshot("s");
  const std::set<engine::GroupId> dead{engine::GroupId(1), engine::GroupId(2), engine::GroupId(3)};
  world_.client.set_leaderless(dead);
  remove_snapshot("s");
  for (const engine::ChunkId chunk : world_.client.chunks())
    EXPECT_EQ(LayerId::of_chunk(chunk) == old, dead.contains(world_.client.group_of_chunk(chunk)));
  world_.client.set_leaderless({});
  EXPECT_EQ(content(), original_);
  world_.loop.run_for(seconds(30));
  EXPECT_EQ(catalog().layers.size(), 1U);
  EXPECT_EQ(content(), original_);
}

class AnyStaleGroups : public StaleReplica, public ::testing::WithParamInterface<uint64_t> {};

TEST_P(AnyStaleGroups, NothingOlderThanTheReplicaIsLost) {
  SeededRng rng(GetParam());
  std::string now = original_;
  std::string at_stop;
  const uint64_t stop = rng.below(8);
  for (uint64_t step = 0; step < 20; ++step) {
    if (step == stop) {
      stop_node();
      at_stop = now;
    }
    for (int i = 0; i < 4; ++i) {
      const uint64_t chunk = rng.below(kChunks);
      write(chunk, ++now[chunk]);
    }
    const std::string name = std::to_string(rng.below(4));
    catalog().snapshots.contains({catalog().volumes.at("v").id, name}) ? remove_snapshot(name) : snapshot(name);
    ASSERT_EQ(content(), now);
  }
  recover(rng.next());
  const std::string found = content();
  for (uint64_t i = 0; i < kChunks; ++i) ASSERT_GE(found[i], at_stop[i]) << i;
  world_.loop.run_for(seconds(30));
  EXPECT_EQ(content(), found);
  EXPECT_EQ(world_.manager->layers_to_clean(), 0U);
}

INSTANTIATE_TEST_SUITE_P(Seeds, AnyStaleGroups, ::testing::Range<uint64_t>(0, 30));

}  // namespace
}  // namespace cairn::block
