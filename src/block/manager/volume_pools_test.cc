// Volumes outside the default pool.
#include <gtest/gtest.h>

#include <string>

#include "block/testing/block_world.h"
#include "control/pools.h"
#include "control/sealed.h"

namespace cairn::block {
namespace {

class VolumePools : public ::testing::Test {
 protected:
  void SetUp() override {
    old_map_ = world_.client.map();
    control::ClusterMap map = old_map_;
    fast_ = control::add_pool(map, {.name = "fast"}, std::vector(3, map.groups[0].replicas));
    ++map.epoch;
    world_.client.set_map(std::move(map));
    ASSERT_TRUE(create({.name = "v", .bytes = 4 * kChunk, .pool = "fast"}));
    for (uint64_t chunk = 0; chunk < 3; ++chunk) ASSERT_TRUE(world_.write("v", chunk * kChunk, sector('a')));
  }
  Result<void> create(VolumeManager::NewVolume wanted) { return world_.run(&VolumeManager::create, std::move(wanted)); }
  const VolumeRecord& record(const char* name) const { return world_.manager->catalog().volumes.at(name); }
  static std::string sector(char fill) { return std::string(512, fill); }

  BlockWorld world_;
  control::ClusterMap old_map_;
  control::PoolId fast_;
};

TEST_F(VolumePools, SnapshotsAndClonesStayInThePoolAndAreFreedThere) {
  ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s")));
  EXPECT_EQ(create({.name = "c", .source_volume = "v", .source_snapshot = "s", .pool = "default"}).code(),
            Errc::invalid_argument);
  ASSERT_TRUE(world_.clone("c", "v", "s"));
  ASSERT_TRUE(world_.write("c", 512, sector('b')));
  ASSERT_TRUE(world_.run(&VolumeManager::remove, std::string("v"), true));
  world_.loop.run_for(seconds(60));
  world_.stop();
  world_.start();
  EXPECT_EQ(world_.manager->pool_of(record("c")), "fast");
  EXPECT_EQ(*world_.read("c", 0, 1024), sector('a') + sector('b'));
  EXPECT_EQ(*world_.run(&VolumeManager::mapped_bytes, std::string("c")), 3 * kChunk);
  ASSERT_TRUE(world_.run(&VolumeManager::remove, std::string("c"), false));
  world_.loop.run_for(seconds(60));
  EXPECT_TRUE(world_.client.chunks().empty());
}

TEST_F(VolumePools, VolumesOfDifferentPoolsShareNothing) {
  ASSERT_TRUE(world_.create("other", 4 * kChunk));
  EXPECT_EQ(world_.clone_range("v", "other", {0, kChunk}).code(), Errc::unsupported);
  EXPECT_EQ(world_.manager->pool_of(record("other")), "default");
  EXPECT_EQ(create({.name = "x", .bytes = kChunk, .pool = "slow"}).code(), Errc::not_found);
}

TEST_F(VolumePools, OnlyTheirRecordsHaveTheNewVersion) {
  constexpr uint8_t kVolumeType = 32;
  ASSERT_TRUE(world_.create("other", kChunk));
  EXPECT_EQ(control::unseal(kVolumeType, 1, "volume", record("other").encode()).code(), Errc::ok);
  EXPECT_EQ(control::unseal(kVolumeType, 1, "volume", record("v").encode()).code(), Errc::unsupported);
  EXPECT_EQ(control::pool_of(record("v").layer.chunk(7)), fast_);
  EXPECT_EQ(LayerId::of_chunk(record("v").layer.chunk(7)), record("v").layer);
}

TEST_F(VolumePools, AMapThatLacksThePoolDoesNotMakeTheVolumeEmpty) {
  world_.client.set_map(old_map_);
  EXPECT_EQ(world_.run(&VolumeManager::mapped_bytes, std::string("v")).code(), Errc::unavailable);
}

}  // namespace
}  // namespace cairn::block
