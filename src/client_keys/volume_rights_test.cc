#include "client_keys/volume_rights.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "block/testing/block_world.h"

namespace cairn::client_keys {
namespace {

class VolumeRightsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(world_.create("v", 2 * block::kChunk));
    key_.volumes.push_back({.id = world_.manager->catalog().volumes.at("v").id, .name = "v"});
  }
  block::LayerId top_of(const std::string& name) { return world_.manager->catalog().volumes.at(name).layer; }
  Result<void> snapshot() {
    return world_.run(&block::VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s"));
  }
  static Task<Result<bool>> ask(VolumeRightsTest* self, Id128 chunk, ChunkAccess access) {
    return self->rights_.allows(self->key_, chunk, access, {});
  }
  Result<bool> decide(Id128 chunk, ChunkAccess access) { return world_.loop.run(&ask, this, chunk, access); }
  bool may_read(Id128 chunk) { return decide(chunk, ChunkAccess::read).value(); }
  bool may_write(Id128 chunk) { return decide(chunk, ChunkAccess::write).value(); }

  block::BlockWorld world_;
  KeyRecord key_;
  bool hears_manager_ = true;
  VolumeRights rights_{world_.loop, world_.client,
                       [this](Id128 id) { return hears_manager_ ? world_.hosts[0]->layer_number(id) : 0U; }};
};

TEST_F(VolumeRightsTest, ASnapshotEndsTheRightToWriteItsLayer) {
  const Id128 chunk = top_of("v").chunk(0);
  EXPECT_TRUE(may_write(chunk));
  ASSERT_TRUE(snapshot());
  EXPECT_FALSE(may_write(chunk));
  EXPECT_TRUE(may_read(chunk));
  EXPECT_TRUE(may_write(top_of("v").chunk(0)));
}

TEST_F(VolumeRightsTest, TheRightExpiresWithoutTheManager) {
  hears_manager_ = false;
  const Id128 chunk = top_of("v").chunk(0);
  EXPECT_TRUE(may_write(chunk));
  ASSERT_TRUE(snapshot());
  world_.loop.run_for(seconds(10));
  EXPECT_FALSE(may_write(chunk));
}

TEST_F(VolumeRightsTest, ClonesAndChunksBeyondTheEndAreRefused) {
  ASSERT_TRUE(snapshot());
  ASSERT_TRUE(world_.clone("clone", "v", "s"));
  EXPECT_FALSE(may_read(top_of("clone").chunk(0)));
  EXPECT_FALSE(may_write(top_of("clone").chunk(0)));
  EXPECT_TRUE(may_write(top_of("v").chunk(1)));
  EXPECT_FALSE(may_write(top_of("v").chunk(2)));
}

TEST_F(VolumeRightsTest, AnOutageIsNoRefusal) {
  world_.client.set_leaderless({world_.client.system_group()});
  EXPECT_EQ(decide(top_of("v").chunk(0), ChunkAccess::write).code(), Errc::unavailable);
  world_.client.set_leaderless({});
}

}  // namespace
}  // namespace cairn::client_keys
