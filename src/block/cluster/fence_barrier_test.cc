#include "block/cluster/fence_barrier.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "block/testing/block_world.h"
#include "control/pools.h"

namespace cairn::block {
namespace {

Task<Result<void>> fence_and_mark(BlockWorld* world) {
  kv::Batch batch;
  batch.mutations = co_await send_fence_barrier(world->loop, world->client, {});
  EXPECT_EQ(batch.mutations.size(), 1U);
  co_return co_await world->client.kv_batch(world->client.system_group(), std::move(batch), mem::Purpose::internal, {});
}

// One group has missed the barrier of a fence, and another manager has taken over.
class FenceBarrier : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(world_.create("v", kChunk));
    world_.client.set_leaderless({engine::GroupId(3)});
    ASSERT_TRUE(world_.loop.run(&fence_and_mark, &world_));
    world_.client.set_leaderless({});
    world_.loop.run(&VolumeManager::end_term, world_.manager.get());
    const kv::Condition epoch{.key = "epoch", .kind = kv::Condition::Kind::absent};
    ASSERT_TRUE(world_.run(&VolumeManager::begin_term, epoch, Paths()));
    ASSERT_TRUE(world_.run(&VolumeManager::open_term, VolumeManager::PowerLoss::no));
    world_.loop.run_for(seconds(1));
  }
  Result<void> reserve() {
    return world_.run(&VolumeManager::reserve, world_.manager->catalog().volumes.at("v").id,
                      ReservationCommand{.action = ReservationCommand::Action::reserve_spc2, .host = "a"});
  }
  void fail_barrier(bool also_after_probe) {
    using Memory = client::MemoryClient;
    world_.client.set_fault_hook([also_after_probe, batches = 0, probed = false](Memory::Operation operation) mutable {
      if (operation == Memory::Operation::lease) probed = true;
      if (operation != Memory::Operation::kv_batch) return Memory::Fault::none;
      // A change has fewer batches than this, so it is the barrier of one of the 16 groups.
      const bool fails = ++batches == 10 || (also_after_probe && std::exchange(probed, false));
      return fails ? Memory::Fault::time_out : Memory::Fault::none;
    });
  }
  bool is_marked() const { return world_.client.contents(engine::GroupId(0)).contains("L/unflushed/0"); }

  BlockWorld world_;
};

TEST_F(FenceBarrier, AChangeFailsWhileALeaderHasNotAppliedIt) {
  fail_barrier(true);
  EXPECT_EQ(reserve().code(), Errc::unavailable);
  EXPECT_TRUE(is_marked());
  EXPECT_TRUE(reserve());
  EXPECT_FALSE(is_marked());
}

TEST_F(FenceBarrier, ASlowLeaderGetsMoreTime) {
  fail_barrier(false);
  EXPECT_TRUE(reserve());
  EXPECT_FALSE(is_marked());
}

TEST_F(FenceBarrier, AGroupWithoutALeaderPreventsNoChange) {
  world_.client.set_leaderless({engine::GroupId(3)});
  EXPECT_TRUE(reserve());
  EXPECT_FALSE(is_marked());
}

}  // namespace
}  // namespace cairn::block
