// Volumes of which a part is on a device that is missing, or was given up.
#include <gtest/gtest.h>

#include "block/testing/block_world.h"
#include "control/cluster_map.h"

namespace cairn::block {
namespace {

constexpr uint32_t kChunks = 40;

class Losses : public ::testing::Test {
 protected:
  // Written everywhere but in the last eight chunks; every other one again, after a snapshot.
  void SetUp() override {
    ASSERT_TRUE(world_.create("v", kChunks * kChunk));
    for (uint32_t i = 0; i < kChunks - 8; ++i) ASSERT_TRUE(world_.write("v", i * kChunk, std::string(512, 'a')));
    ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s")));
    for (uint32_t i = 0; i < kChunks - 8; i += 2) ASSERT_TRUE(world_.write("v", i * kChunk, std::string(512, 'b')));
  }
  void lose_half() {
    for (const engine::GroupId group : world_.client.all_groups()) {
      if (group.value % 2 == 1) lost_.insert(group);
    }
    world_.client.lose_chunks(lost_);
  }
  bool is_lost(uint32_t chunk) const {
    const LayerId layer = world_.manager->catalog().volumes.at("v").layer;
    return lost_.contains(world_.client.group_of_chunk(layer.chunk(chunk)));
  }
  static char written(uint32_t chunk) {
    if (chunk >= kChunks - 8) return '\0';
    return chunk % 2 == 0 ? 'b' : 'a';
  }
  void expect_errors_where_lost() {
    for (uint32_t i = 0; i < kChunks; ++i) {
      for (size_t host = 0; host < 2; ++host) {
        const auto got = world_.read("v", i * kChunk, 512, host);
        if (is_lost(i)) {
          EXPECT_EQ(got.code(), Errc::corrupt) << i;
        } else {
          EXPECT_EQ(*got, std::string(512, written(i))) << i;
        }
      }
    }
  }
  Result<std::vector<Range>> mapped() {
    return world_.loop.run(&Volume::mapped, world_.volume("v").get(), Range{0, kChunks * kChunk},
                           client::CallContext{});
  }

  BlockWorld world_;
  std::set<engine::GroupId> lost_;
};

TEST_F(Losses, AreNeitherZeroesNorWhatASnapshotHad) {
  lose_half();
  EXPECT_TRUE(world_.manager->may_have_lost(world_.manager->catalog().volumes.at("v")));
  expect_errors_where_lost();
  for (uint32_t i = 0; i < kChunks; ++i) {
    if (is_lost(i)) {
      EXPECT_EQ(world_.write("v", i * kChunk + 512, std::string(512, 'c')).code(), Errc::corrupt) << i;
    }
  }
  expect_errors_where_lost();
  // Whoever copies only what is mapped must come across them.
  for (uint32_t i = 0; i < kChunks; ++i) {
    const auto ranges = *mapped();
    const auto holds = [&](const Range& range) { return range.offset <= i * kChunk && range.end() > i * kChunk; };
    EXPECT_EQ(std::ranges::any_of(ranges, holds), is_lost(i) || written(i) != '\0') << i;
  }
  ASSERT_TRUE(world_.create("new", kChunks * kChunk));
  for (uint32_t i = 0; i < kChunks; ++i) EXPECT_EQ(*world_.read("new", i * kChunk, 512), std::string(512, '\0'));
}

TEST_F(Losses, StayWhenLayersBecomeOne) {
  lose_half();
  ASSERT_TRUE(world_.run(&VolumeManager::remove_snapshot, std::string("v"), std::string("s")));
  world_.loop.run_for(seconds(20));
  ASSERT_EQ(world_.manager->catalog().layers.size(), 1u);
  expect_errors_where_lost();
  ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("later")));
  expect_errors_where_lost();
}

TEST_F(Losses, AreZeroesOnceSomebodySaysSo) {
  lose_half();
  world_.stop();
  world_.start();
  expect_errors_where_lost();
  ASSERT_TRUE(world_.run(&VolumeManager::accept_loss, std::string("v")));
  EXPECT_FALSE(world_.manager->may_have_lost(world_.manager->catalog().volumes.at("v")));
  for (uint32_t i = 0; i < kChunks; ++i) {
    EXPECT_EQ(*world_.read("v", i * kChunk, 512), std::string(512, is_lost(i) ? '\0' : written(i))) << i;
    EXPECT_TRUE(world_.write("v", i * kChunk, std::string(512, 'c')));
  }
}

TEST_F(Losses, StayInTheOriginWhenACloneAcceptsThem) {
  lose_half();
  ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("later")));
  ASSERT_TRUE(
      world_.run(&VolumeManager::create, NewVolume{.name = "w", .source_volume = "v", .source_snapshot = "later"}));
  ASSERT_TRUE(world_.run(&VolumeManager::accept_loss, std::string("w")));
  EXPECT_FALSE(world_.manager->may_have_lost(world_.manager->catalog().volumes.at("w")));
  EXPECT_TRUE(world_.manager->may_have_lost(world_.manager->catalog().volumes.at("v")));
  expect_errors_where_lost();
}

TEST_F(Losses, StayInACloneWhenAnotherVolumeHasTakenTheNameOfItsSource) {
  lose_half();
  ASSERT_TRUE(world_.clone("sibling", "v", "s"));
  world_.loop.run_for(seconds(1));
  ASSERT_TRUE(world_.run(&VolumeManager::rename, std::string("v"), std::string("old")));
  ASSERT_TRUE(world_.clone("v", "old", "s"));
  ASSERT_TRUE(world_.run(&VolumeManager::accept_loss, std::string("v")));
  EXPECT_FALSE(world_.manager->may_have_lost(world_.manager->catalog().volumes.at("v")));
  EXPECT_TRUE(world_.manager->may_have_lost(world_.manager->catalog().volumes.at("sibling")));
}

TEST_F(Losses, AreAcceptedForClonesByTheIdOfTheirSource) {
  lose_half();
  ASSERT_TRUE(world_.clone("older", "v", "s"));
  ASSERT_TRUE(world_.clone("sibling", "v", "s"));
  ASSERT_TRUE(world_.run(&VolumeManager::rename, std::string("v"), std::string("origin")));
  ASSERT_TRUE(world_.run(&VolumeManager::rename, std::string("older"), std::string("v")));
  ASSERT_TRUE(world_.clone("child", "v", ""));
  world_.stop();
  world_.start();
  ASSERT_TRUE(world_.run(&VolumeManager::accept_loss, std::string("v")));
  for (const auto& [name, volume] : world_.manager->catalog().volumes) {
    EXPECT_EQ(world_.manager->may_have_lost(volume), name == "origin" || name == "sibling") << name;
  }
}

TEST_F(Losses, StayInASnapshotUntilItsOwnVolumeAcceptsThem) {
  const auto roll_back = [this] { return world_.run(&VolumeManager::roll_back, std::string("v"), std::string("t")); };
  ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("t")));
  lose_half();
  ASSERT_TRUE(world_.run(&VolumeManager::create, NewVolume{.name = "w", .source_volume = "v", .source_snapshot = "t"}));
  ASSERT_TRUE(world_.run(&VolumeManager::accept_loss, std::string("w")));
  ASSERT_TRUE(roll_back());
  world_.loop.run_for(seconds(20));
  expect_errors_where_lost();
  ASSERT_TRUE(world_.run(&VolumeManager::accept_loss, std::string("v")));
  ASSERT_TRUE(world_.run(&VolumeManager::roll_back, std::string("v"), std::string("s")));
  EXPECT_FALSE(world_.manager->may_have_lost(world_.manager->catalog().volumes.at("v")));
  for (uint32_t i = 0; i < kChunks; ++i) {
    EXPECT_EQ(*world_.read("w", i * kChunk, 512), std::string(512, is_lost(i) ? '\0' : written(i))) << i;
  }
}

TEST(MissingCatalog, VolumesAreServedAsSoonAsItIsBack) {
  BlockWorld world;
  ASSERT_TRUE(world.create("v", kChunk));
  ASSERT_TRUE(world.write("v", 0, std::string(512, 'a')));
  world.stop();
  world.client.set_missing({world.client.system_group()});
  EXPECT_EQ(world.try_to_start().code(), Errc::device_fenced);
  EXPECT_FALSE(world.manager->known());
  EXPECT_EQ(world.create("w", kChunk).code(), Errc::unavailable);
  world.loop.run_for(seconds(60));
  world.client.set_missing({});
  world.loop.run_for(seconds(5));
  ASSERT_TRUE(world.manager->known());
  EXPECT_EQ(*world.read("v", 0, 512, 1), std::string(512, 'a'));
  EXPECT_TRUE(world.create("w", kChunk));
}

}  // namespace
}  // namespace cairn::block
