// Several shards on one budget.
#include "engine/memory_budget.h"

#include <gtest/gtest.h>

#include <deque>

#include "base/units.h"
#include "engine/index_quota.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

class MemoryBudgetTest : public ::testing::Test {
 protected:
  test::Rig& add_shard() {
    test::Rig& rig = rigs.emplace_back(
        test::Rig::Options{.shard_bytes = 22 * kMiB, .pool_bytes = 16 * kMiB, .shard = {.budget = &budget}});
    rig.start();
    return rig;
  }
  // Five pages, which go to the journal. Each shard has a loop of its own, and all get time.
  void write_small(test::Rig& rig, uint32_t number) {
    const auto size = static_cast<uint32_t>(payload.size());
    ASSERT_TRUE(rig.write(test::chunk_id(1), number * size, payload));
    for (test::Rig& each : rigs) each.loop.run_for(microseconds(200));
  }
  uint64_t sum(std::string_view metric) const {
    uint64_t total = 0;
    for (const test::Rig& rig : rigs) total += rig.counter(metric);
    return total;
  }
  uint64_t device_reads() const {
    uint64_t total = 0;
    for (const test::Rig& rig : rigs) total += rig.device->counts[static_cast<size_t>(IoRequest::Op::read)];
    return total;
  }

  const std::vector<std::byte> payload = test::pattern(size_t{5} * kPageBytes, 1);
  MemoryBudget budget{{.cache_bytes = 3 * kMiB, .dirty_bytes = 2 * kMiB, .map_bytes = kMiB}};
  std::deque<test::Rig> rigs;
};

TEST_F(MemoryBudgetTest, SmallWritesAreNotReadBackFromTheJournal) {
  for (int i = 0; i < 3; ++i) add_shard();
  const uint64_t before = device_reads();
  for (uint32_t number = 0; number < 150; ++number) {
    for (test::Rig& rig : rigs) write_small(rig, number);
  }
  EXPECT_LE(sum("engine_checkpoints_total"), 20u);
  for (test::Rig& rig : rigs) ASSERT_TRUE(rig.checkpoint());
  EXPECT_EQ(device_reads(), before);
}

TEST_F(MemoryBudgetTest, ABusyShardUsesWhatTheOthersLeave) {
  for (int i = 0; i < 3; ++i) add_shard();
  for (uint32_t number = 0; number < 45; ++number) write_small(rigs.front(), number);
  EXPECT_EQ(sum("engine_dirty_bytes"), 45 * payload.size());
  EXPECT_EQ(sum("engine_checkpoints_total"), 0u);
}

TEST_F(MemoryBudgetTest, FreeingMemoryDoesNotSaveTheMapsEachTime) {
  test::Rig& rig = add_shard();
  for (uint32_t number = 0; number < 90; ++number) write_small(rig, number);
  rig.loop.run_for(milliseconds(100));
  EXPECT_LT(sum("engine_dirty_bytes"), kMiB);
  EXPECT_EQ(sum("engine_checkpoints_total"), 0u);
  for (uint32_t number = 90; number < 200; ++number) write_small(rig, number);
  rig.loop.run_for(milliseconds(100));
  EXPECT_EQ(sum("engine_checkpoints_total"), 1u);
}

TEST_F(MemoryBudgetTest, CachesFollowShardsThatOpenAndClose) {
  const auto data = test::pattern(3 * kMiB, 2);
  const auto fill_cache = [&data](test::Rig& rig) {
    if (!rig.shard->stat(test::chunk_id(1))) ASSERT_TRUE(rig.write(test::chunk_id(1), 0, data));
    for (uint32_t end = 3 * kMiB; end > 0; end -= kUnitBytes) {
      ASSERT_TRUE(rig.read(test::chunk_id(1), end - kUnitBytes, kUnitBytes));
    }
  };
  fill_cache(add_shard());
  fill_cache(add_shard());
  EXPECT_LE(sum("engine_cache_bytes"), 3 * kMiB);
  rigs.pop_back();
  fill_cache(rigs.front());
  EXPECT_GT(sum("engine_cache_bytes"), 2 * kMiB);
}

TEST_F(MemoryBudgetTest, ANewLimitForMapsReachesOpenShards) {
  test::Rig& rig = add_shard();
  for (uint64_t number = 0; number < 8; ++number) ASSERT_TRUE(rig.write(test::chunk_id(number), 0, payload));
  ASSERT_TRUE(rig.checkpoint());
  const uint64_t before = sum("engine_map_bytes");
  budget.set_map_bytes(0);
  rig.loop.run_for(milliseconds(1));
  EXPECT_LT(sum("engine_map_bytes"), before);
}

TEST(IndexQuotaTest, OnlyNewChunksAreRefusedAtTheLimit) {
  IndexQuota quota(kMiB);
  test::Rig rig({.shard_bytes = 22 * kMiB, .pool_bytes = 16 * kMiB, .shard = {.index_quota = &quota}});
  rig.start();
  const auto page = test::pattern(kPageBytes, 1);
  IndexQuota::Share other_shards(&quota);
  other_shards.set(kMiB - quota.used_bytes() - 100);
  ASSERT_TRUE(rig.write(test::chunk_id(1), 0, page));
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_TRUE(rig.shard->usage().is_index_full);
  EXPECT_EQ(rig.write(test::chunk_id(2), 0, page).code(), Errc::no_space);
  EXPECT_FALSE(rig.shard->try_admit(rig.write_entry(test::chunk_id(2), 0, page)));
  EXPECT_TRUE(rig.write(test::chunk_id(1), kUnitBytes, page));
  EXPECT_TRUE(rig.run(rig.write_entry(test::chunk_id(3), 0, page), mem::Purpose::internal));
  for (const uint64_t number : {1, 3}) ASSERT_TRUE(rig.remove(test::chunk_id(number)));
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_TRUE(rig.write(test::chunk_id(2), 0, page));
  rig.close();
  other_shards.set(0);
  EXPECT_EQ(quota.used_bytes(), 0U);
}

}  // namespace
}  // namespace cairn::engine
