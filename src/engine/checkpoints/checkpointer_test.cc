// What becomes of the memory of what is written (docs/design/engine.md).
#include <gtest/gtest.h>

#include "engine/scrub_turns.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

using test::chunk_id;
using test::pattern;
using test::Rig;

class CheckpointerTest : public ::testing::Test {
 protected:
  // A cache of 64 units.
  static constexpr uint32_t kFew = 20;
  static constexpr uint32_t kFlood = 320;

  CheckpointerTest() : rig({.shard = {.cache_bytes = 4 * test::kMegabyte, .read_ahead_bytes = 0}}) { rig.start(); }

  void write_pages(uint32_t count, uint64_t seed) {
    for (uint32_t page = 0; page < count; ++page) {
      ASSERT_TRUE(rig.write(chunk_id(1), page * kPageBytes, pattern(kPageBytes, seed + page)));
    }
  }
  // Returns how many came from the device.
  uint64_t read_pages(uint32_t count, uint64_t seed) {
    const uint64_t before = rig.counter("engine_cache_misses_total");
    for (uint32_t page = count; page-- > 0;) {
      EXPECT_EQ(rig.read(chunk_id(1), page * kPageBytes, kPageBytes).value(), pattern(kPageBytes, seed + page)) << page;
    }
    // What an older page in the cache would be taken for.
    EXPECT_EQ(rig.counter("engine_spoiled_memory_pages_total"), 0u);
    return rig.counter("engine_cache_misses_total") - before;
  }
  // Elsewhere, and more than the cache takes in this second.
  void flood() {
    for (uint32_t page = 0; page < 65; ++page) {
      ASSERT_TRUE(rig.write(chunk_id(2), page * kPageBytes, pattern(kPageBytes, page)));
    }
    ASSERT_TRUE(rig.checkpoint());
  }
  enum class Area : uint8_t { journal, data };
  void rot(Area area) {
    const ShardLayout layout = *ShardLayout::of(rig.extent);
    const std::span all(*rig.contents);
    std::ranges::fill(
        area == Area::data ? all.subspan(layout.data_offset) : all.subspan(layout.journal_offset, layout.journal_bytes),
        std::byte{1});
  }
  void fail_a_checkpoint() {
    rig.store->set_fault_hook([](auto) { return Errc::io_error; });
    ASSERT_FALSE(rig.checkpoint());
    rig.store->set_fault_hook({});
  }

  Rig rig;
};

TEST_F(CheckpointerTest, AFewPagesStayInTheCache) {
  write_pages(kFew, 1000);
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_EQ(read_pages(kFew, 1000), 0u);
}

TEST_F(CheckpointerTest, AFloodGoesBackToThePoolAndTakesAlongWhatItReplaced) {
  const size_t free = rig.pool->free_bytes();
  write_pages(kFew, 1000);
  ASSERT_TRUE(rig.checkpoint());
  flood();
  write_pages(kFew, 2000);
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_LE(free - rig.pool->free_bytes(), 64 * kPageBytes);
  EXPECT_EQ(read_pages(kFew, 2000), kFew);
}

TEST_F(CheckpointerTest, WholeUnitsAreCachedAgainWhenTheFloodIsOver) {
  flood();
  for (const uint64_t from_device : {kPagesPerUnit, 0u}) {
    ASSERT_TRUE(rig.write(chunk_id(3), 0, pattern(kUnitBytes, from_device)));
    const uint64_t before = rig.counter("engine_cache_misses_total");
    EXPECT_EQ(rig.read(chunk_id(3)).value(), pattern(kUnitBytes, from_device));
    EXPECT_EQ(rig.counter("engine_cache_misses_total") - before, from_device);
    rig.loop.run_for(seconds(1));
  }
}

TEST_F(CheckpointerTest, WhatIsBeingReadStaysInTheCacheThroughAFlood) {
  write_pages(kPagesPerUnit, 1000);
  ASSERT_TRUE(rig.checkpoint());
  read_pages(kPagesPerUnit, 1000);
  flood();
  write_pages(kPagesPerUnit, 2000);
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_EQ(read_pages(kPagesPerUnit, 2000), 0u);
}

TEST_F(CheckpointerTest, BeforeItsEndPagesComeFromTheCacheOrTheirHomes) {
  write_pages(kFew, 1000);
  fail_a_checkpoint();
  EXPECT_EQ(read_pages(kFew, 1000), 0u);
  write_pages(kFlood, 2000);
  EXPECT_EQ(read_pages(kFlood, 2000), 0u);
  rot(Area::journal);
  fail_a_checkpoint();
  EXPECT_GT(read_pages(kFlood, 2000), 0u);
}

TEST_F(CheckpointerTest, AFencedShardTrustsOnlyItsJournal) {
  write_pages(kFlood, 1000);
  fail_a_checkpoint();
  rig.shard->fence(Error(Errc::io_error, "a flush failed"));
  rot(Area::data);
  EXPECT_EQ(read_pages(kFlood, 1000), kFlood);
}

TEST_F(CheckpointerTest, ADeviceThatCouldntReadMayHaveForgottenItsHomes) {
  write_pages(kFlood, 1000);
  // With no memory to spare, pages come from the journal.
  std::vector<mem::Buf> all;
  while (auto more = rig.pool->try_alloc(kPageBytes, mem::Purpose::request)) all.push_back(*std::move(more));
  all.clear();
  uint32_t reads = 0;
  rig.device->fault = [&](const IoRequest& request) {
    return request.op == IoRequest::Op::read && ++reads > kFlood / 2 ? Errc::io_error : Errc::ok;
  };
  ASSERT_FALSE(rig.checkpoint());
  rig.device->fault = {};
  ASSERT_GT(rig.counter("engine_written_bytes_total", R"(kind="home")"), 0u);
  rot(Area::data);
  ASSERT_TRUE(rig.checkpoint());
  rig.crash();
  rig.open();
  read_pages(kFlood, 1000);
}

TEST_F(CheckpointerTest, TheNextTryWritesHomeOnlyWhatIsNew) {
  write_pages(kFlood, 1000);
  fail_a_checkpoint();
  const auto page = pattern(kPageBytes, 1);
  ASSERT_TRUE(rig.write(chunk_id(1), kFew * kPageBytes, page));
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_EQ(rig.counter("engine_written_bytes_total", R"(kind="home")"), (kFlood + 1) * kPageBytes);
  rig.crash();
  rig.open();
  read_pages(kFew, 1000);
  EXPECT_EQ(rig.read(chunk_id(1), kFew * kPageBytes, kPageBytes).value(), page);
}

class CheckpointFlushTest : public ::testing::Test {
 protected:
  static constexpr uint32_t kRuns = 600;
  static constexpr uint32_t kRunsPerChunk = 64;

  static auto chunk_of_run(uint32_t run) { return chunk_id(1 + run / kRunsPerChunk); }
  static uint32_t offset_of_run(uint32_t run) { return run % kRunsPerChunk * 2 * kPageBytes; }

  // Writes every other page, so that each is a run of its own.
  CheckpointFlushTest() {
    rig.start();
    for (uint32_t run = 0; run < kRuns; ++run) {
      EXPECT_TRUE(rig.write(chunk_of_run(run), offset_of_run(run), pattern(kPageBytes, run)));
    }
    rig.device->fault = [this](const IoRequest& request) {
      if (request.op != IoRequest::Op::flush || written_back() == 0 || written_back() >= kRuns) return Errc::ok;
      return ++early_flushes == 1 ? first_flush_result : Errc::ok;
    };
  }
  ~CheckpointFlushTest() override { rig.device->fault = {}; }
  uint64_t written_back() { return rig.counter("engine_written_bytes_total", R"(kind="home")") / kPageBytes; }
  void expect_pages_after_crash() {
    rig.device->fault = {};
    rig.crash();
    rig.open();
    for (uint32_t run = 0; run < kRuns; ++run) {
      EXPECT_EQ(rig.read(chunk_of_run(run), offset_of_run(run), kPageBytes).value(), pattern(kPageBytes, run)) << run;
    }
  }

  int early_flushes = 0;
  Errc first_flush_result = Errc::ok;
  ScrubTurns turns;
  Rig rig;
};

TEST_F(CheckpointFlushTest, AFastDeviceIsFlushedOnlyAfterTheLastPage) {
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_EQ(early_flushes, 0);
}

TEST_F(CheckpointFlushTest, ASlowDiskIsFlushedInSteps) {
  rig.device->turns = &turns;
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_EQ(early_flushes, 2);
  expect_pages_after_crash();
}

TEST_F(CheckpointFlushTest, OneFailedFlushFencesTheShardAndKeepsTheJournal) {
  rig.device->turns = &turns;
  first_flush_result = Errc::io_error;
  ASSERT_FALSE(rig.checkpoint());
  EXPECT_FALSE(rig.shard->health());
  EXPECT_LT(written_back(), kRuns);
  expect_pages_after_crash();
}

}  // namespace
}  // namespace cairn::engine
