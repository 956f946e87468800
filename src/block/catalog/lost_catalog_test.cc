// Volumes after the catalog has gone back, beside groups that are unavailable, and in great size and number.
#include <gtest/gtest.h>

#include <string>

#include "block/testing/block_world.h"

namespace cairn::block {
namespace {

class LostCatalog : public ::testing::Test {
 protected:
  static constexpr uint64_t kWrittenChunks = 32;

  void SetUp() override {
    ASSERT_TRUE(world_.create("v", kMaxVolumeBytes));
    fill('a');
    copy_ = world_.client.contents(control::kSystemGroup);
  }
  void fill(char byte) {
    for (uint64_t i = 0; i < kWrittenChunks; ++i) ASSERT_TRUE(world_.write("v", i * kChunk, std::string(512, byte)));
  }
  void expect_filled(char byte) {
    for (uint64_t i = 0; i < kWrittenChunks; ++i) ASSERT_EQ(world_.read("v", i * kChunk, 512).value()[0], byte) << i;
  }
  void snapshot(const std::string& name) {
    ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, name));
  }
  void remove(const std::string& name) {
    ASSERT_TRUE(world_.run(&VolumeManager::remove, name, true));
    world_.loop.run_for(seconds(30));
  }
  void lose_changes() {
    world_.stop();
    world_.client.recover(control::kSystemGroup, copy_);
    world_.start();
  }
  const VolumeRecord& record(const char* name) const { return world_.manager->catalog().volumes.at(name); }
  uint32_t number_of(const char* name) const {
    return world_.manager->catalog().places_of(record(name).id).front().second;
  }

  BlockWorld world_;
  client::MemoryClient::Map copy_;
};

TEST_F(LostCatalog, ANewLayerNeverFindsTheChunksOfAForgottenOne) {
  for (int loss = 0; loss < 3; ++loss) {
    snapshot("s");
    expect_filled('a');
    fill('b');
    lose_changes();
  }
  remove("v");
  EXPECT_TRUE(world_.client.chunks().empty());
}

TEST_F(LostCatalog, AnUnnoticedRollbackRepeatsNoLayer) {
  snapshot("s");
  fill('b');
  world_.stop();
  const control::ClusterMap map = world_.client.map();
  world_.client.recover(control::kSystemGroup, copy_);
  world_.client.set_map(map);
  world_.loop.run_for(seconds(10));
  world_.start();
  snapshot("s");
  expect_filled('a');
}

TEST_F(LostCatalog, TheNumberOfARemovedLayerIsNotUsedAgain) {
  snapshot("s");
  ASSERT_TRUE(world_.clone("c", "v", "s"));
  const LayerId first = record("c").layer;
  remove("c");
  ASSERT_TRUE(world_.clone("c", "v", "s"));
  EXPECT_GT(record("c").layer, first);
}

TEST_F(LostCatalog, ALayerIsErasedOnlyWhenNoCopyOfTheCatalogNeedsIt) {
  world_.client.set_copy_hook([this](engine::GroupId group) { copy_ = world_.client.contents(group); });
  snapshot("s");
  ASSERT_TRUE(world_.run(&VolumeManager::remove_snapshot, std::string("v"), std::string("s")));
  world_.loop.run_for(seconds(30));
  world_.client.set_copy_hook({});
  lose_changes();
  expect_filled('a');
}

TEST_F(LostCatalog, AForgottenVolumesLunIsSkippedOnce) {
  ASSERT_TRUE(world_.create("forgotten", kChunk));
  const uint32_t forgotten = number_of("forgotten");
  lose_changes();
  ASSERT_TRUE(world_.create("new", kChunk));
  EXPECT_GT(number_of("new"), forgotten);
  world_.stop();
  world_.start();
  ASSERT_TRUE(world_.create("next", kChunk));
  EXPECT_EQ(number_of("next"), number_of("new") + 1);
}

TEST_F(LostCatalog, LossesFromTheSameStateSkipDifferentLuns) {
  std::set<uint32_t> numbers;
  for (int loss = 0; loss < 4; ++loss) {
    ASSERT_TRUE(world_.create("new", kChunk));
    EXPECT_TRUE(numbers.insert(number_of("new")).second);
    lose_changes();
  }
}

TEST_F(LostCatalog, ACopyThatWorksForgetsFewerLunsThanAreSkipped) {
  world_.client.set_copy_hook([this](engine::GroupId group) { copy_ = world_.client.contents(group); });
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(world_.create(std::to_string(i), kChunk));
  world_.client.set_copy_hook({});
  const uint32_t highest = number_of("99");
  lose_changes();
  ASSERT_TRUE(world_.create("new", kChunk));
  EXPECT_GT(number_of("new"), highest);
}

TEST_F(LostCatalog, ARemovedVolumeKeepsOnlyWhatUnavailableGroupsHave) {
  snapshot("s");
  fill('b');
  std::set<engine::GroupId> dead;
  for (uint32_t group = 1; group < 8; ++group) dead.emplace(group);
  world_.client.set_leaderless(dead);
  remove("v");
  for (const auto& chunk : world_.client.chunks()) ASSERT_TRUE(dead.contains(world_.client.group_of_chunk(chunk)));
  world_.client.set_leaderless({});
  world_.loop.run_for(seconds(30));
  EXPECT_TRUE(world_.client.chunks().empty());
  EXPECT_EQ(world_.manager->layers_to_clean(), 0U);
}

TEST_F(LostCatalog, ChunksThatEvictEachOtherFromThePlaceCacheStayApart) {
  snapshot("s");
  const uint64_t far = kChunk * PlaceCache::kPages * PlaceCache::kChunksPerPage;
  ASSERT_TRUE(world_.write("v", far, std::string(512, 'f')));
  ASSERT_TRUE(world_.write("v", 512, std::string(512, 'b')));
  expect_filled('a');
  EXPECT_EQ(world_.read("v", far, 1024).value(), std::string(512, 'f') + std::string(512, '\0'));
}

TEST_F(LostCatalog, EmptyVolumesShareTheirZeroes) {
  ASSERT_TRUE(world_.read("v", kMaxVolumeBytes - 512, 512));
  const size_t free_bytes = world_.pool.free_bytes();
  ASSERT_TRUE(world_.create("other", kChunk));
  ASSERT_TRUE(world_.read("other", 0, 512));
  EXPECT_EQ(world_.pool.free_bytes(), free_bytes);
}

}  // namespace
}  // namespace cairn::block
