// What it costs to remove snapshots and data of a large volume.
#include "block/layers/layer_cleaner.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "block/testing/block_world.h"
#include "control/pools.h"

namespace cairn::block {
namespace {

class LargeVolume : public ::testing::Test {
 protected:
  using Call = client::MemoryClient::Operation;
  static constexpr uint64_t kChunks = 400;

  void SetUp() override {
    ASSERT_TRUE(world_.create("v", kChunks * kChunk));
    for (uint64_t i = 0; i < kChunks; ++i) write("v", i, 'a');
    snapshot("v", "0");
  }
  void write(const std::string& name, uint64_t chunk, char byte) {
    ASSERT_TRUE(world_.write(name, chunk * kChunk, std::string(512, byte)));
  }
  // One byte of each of the first chunks.
  std::string content(const std::string& name, uint64_t chunks) {
    std::string bytes;
    for (uint64_t i = 0; i < chunks; ++i) bytes += world_.read(name, i * kChunk, 512, 1).value()[0];
    return bytes;
  }
  void snapshot(const std::string& volume, const std::string& name) {
    ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector{volume}, name));
  }
  uint64_t changes() const { return world_.client.calls(Call::chunk_clone) + world_.client.calls(Call::chunk_delete); }
  // Returns how many clones and deletes it took.
  uint64_t remove_snapshot(const std::string& name) {
    const uint64_t before = changes();
    EXPECT_TRUE(world_.run(&VolumeManager::remove_snapshot, std::string("v"), name));
    EXPECT_TRUE(world_.loop.run_until([this] { return world_.manager->layers_to_clean() == 0; }));
    return changes() - before;
  }
  // In simulated time, where a call takes 50 microseconds or more on average.
  uint64_t round_trips_since(Time began) { return static_cast<uint64_t>((world_.loop.now() - began).us() / 50); }
  size_t layers() const { return world_.manager->catalog().layers.size(); }

  BlockWorld world_;
};

TEST_F(LargeVolume, RotationCostsWhatHasChangedAndFreesAllThatIsHidden) {
  for (uint64_t day = 1; day <= 5; ++day) {
    write("v", day, 'b');
    snapshot("v", std::to_string(day));
    EXPECT_LE(remove_snapshot(std::to_string(day - 1)), 2 * day);
    EXPECT_EQ(world_.client.chunks().size(), kChunks);
    EXPECT_EQ(layers(), 3U);
  }
  const uint64_t listings = world_.client.calls(Call::chunk_list);
  snapshot("v", "6");
  world_.loop.run_for(seconds(3600));
  EXPECT_EQ(world_.client.calls(Call::chunk_list), listings);
  remove_snapshot("5");
  remove_snapshot("6");
  EXPECT_EQ(layers(), 1U);
  EXPECT_EQ(content("v", 7), "abbbbba");
}

TEST_F(LargeVolume, NothingIsFreedWhileTheCatalogHasADivergedReplica) {
  control::ClusterMap map = world_.client.map();
  map.groups.front().diverged = {2};
  world_.client.set_map(map);
  ASSERT_TRUE(world_.run(&VolumeManager::remove, std::string("v"), true));
  world_.loop.run_for(seconds(30));
  EXPECT_EQ(world_.client.chunks().size(), kChunks);
  map.groups.front().diverged.clear();
  world_.client.set_map(std::move(map));
  world_.loop.run_for(seconds(30));
  EXPECT_TRUE(world_.client.chunks().empty());
}

TEST_F(LargeVolume, AChunkStaysWhileOneBranchSeesIt) {
  ASSERT_TRUE(world_.clone("c", "v", "0"));
  for (const uint64_t chunk : {0, 1}) write("v", chunk, 'v');
  for (const uint64_t chunk : {1, 2}) write("c", chunk, 'c');
  snapshot("v", "1");
  snapshot("c", "1");
  EXPECT_EQ(remove_snapshot("0"), 1U);
  EXPECT_EQ(content("v", 4), "vvaa");
  EXPECT_EQ(content("c", 4), "acca");
  ASSERT_TRUE(world_.run(&VolumeManager::remove, std::string("c"), true));
  world_.loop.run_for(seconds(30));
  EXPECT_EQ(world_.client.chunks().size(), kChunks);
  EXPECT_EQ(content("v", 4), "vvaa");
}

TEST_F(LargeVolume, AStaleCatalogDoesNotBringBackATrimmedSnapshot) {
  write("v", 0, 'b');
  snapshot("v", "1");
  const engine::GroupId system = world_.client.system_group();
  world_.client.set_lagging({system});
  world_.client.save_chunks();
  const auto stale = world_.client.contents(system);
  EXPECT_EQ(remove_snapshot("0"), 1U);
  world_.stop();
  world_.client.recover_with_saved_chunks(system, stale);
  world_.start();
  EXPECT_EQ(world_.manager->catalog().snapshots.size(), 1U);
  EXPECT_EQ(content("v", 2), "ba");
}

TEST_F(LargeVolume, MergingIntoTheVolumeTakesFewRoundTrips) {
  const Time began = world_.loop.now();
  remove_snapshot("0");
  EXPECT_LT(round_trips_since(began), kChunks / 4);
  EXPECT_EQ(content("v", kChunks), std::string(kChunks, 'a'));
}

TEST_F(LargeVolume, ALongChainIsSearchedInFewRoundTrips) {
  constexpr uint64_t kSnapshots = 300;
  for (uint64_t i = 1; i < kSnapshots; ++i) {
    if (i == 10 || i == 11) write("v", 1, i == 10 ? 'b' : 'c');
    snapshot("v", std::to_string(i));
  }
  const Time began = world_.loop.now();
  EXPECT_EQ(content("v", 2), "ac");
  ASSERT_TRUE(world_.write("v", kChunk + 512, std::string(512, 'd')));
  EXPECT_LT(round_trips_since(began), kSnapshots);
  EXPECT_EQ(content("v", 2), "ac");
}

TEST_F(LargeVolume, DiscardingTakesFewRoundTrips) {
  const Time began = world_.loop.now();
  ASSERT_TRUE(
      world_.loop.run(&Volume::discard, world_.volume("v").get(), Range{0, kChunks * kChunk}, client::CallContext{}));
  EXPECT_LT(round_trips_since(began), kChunks / 4);
  EXPECT_EQ(content("v", kChunks), std::string(kChunks, '\0'));
}

}  // namespace
}  // namespace cairn::block
