// Recovery reads what was written, and still tells corruption from a torn tail.
#include <gtest/gtest.h>

#include <cstring>

#include "engine/journal/journal.h"
#include "engine/journal/superblock.h"
#include "engine/shard_format.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

class WriteLimitTest : public ::testing::Test {
 protected:
  WriteLimitTest() {
    rig.start();
    rig.shard->start_conversions();
    rig.loop.run_for(milliseconds(1));
  }

  ShardLayout layout() const { return ShardLayout::of(rig.extent).value(); }
  Superblock superblock() {
    const auto load = [](Shard::Context on, ShardExtent extent) { return load_superblock(on.device, on.pool, extent); };
    return rig.loop.run(load, rig.context(), rig.extent).value();
  }
  Lsn head() const { return Lsn(rig.shard->journal_position().now); }
  Result<void> write_batch() { return rig.write(test::chunk_id(1), 0, payload); }
  void write_journal(uint64_t bytes) {
    for (const Lsn end = head() + bytes; head() < end;) ASSERT_TRUE(write_batch());
  }
  void zero_journal(Lsn from, Lsn to) {
    for (Lsn at = from; at < to; at = at + kPageBytes) {
      std::memset(rig.contents->data() + Journal::device_offset(layout(), at), 0, kPageBytes);
    }
  }
  // The superblocks take one read, and each MiB of the ring another.
  uint64_t reads_after_crash() {
    rig.crash();
    rig.open();
    EXPECT_TRUE(rig.shard->health());
    return rig.device->counts[static_cast<size_t>(IoRequest::Op::read)];
  }

  const std::vector<std::byte> payload = test::pattern(size_t{7} * kPageBytes, 1);
  test::Rig rig{{.shard_bytes = 20 * kMiB, .pool_bytes = 32 * kMiB}};
};

TEST_F(WriteLimitTest, AnEmptyJournalIsNotSearched) {
  EXPECT_LE(reads_after_crash(), 3u);
  EXPECT_LE(reads_after_crash(), 3u) << "the limit stays in use after a restart";
}

TEST_F(WriteLimitTest, TheWindowFollowsTheLoad) {
  const uint64_t before = superblock().generation;
  write_journal(6 * kMiB);
  EXPECT_LE(superblock().generation - before, 3u);
  ASSERT_TRUE(rig.checkpoint());
  rig.loop.run_for(seconds(5));
  const uint64_t when_idle = superblock().generation;
  rig.loop.run_for(seconds(20));
  EXPECT_EQ(superblock().generation, when_idle);
  EXPECT_LE(reads_after_crash(), 3u);
}

TEST_F(WriteLimitTest, ALongCorruptRangeIsNoTornTail) {
  write_journal(6 * kMiB);
  const Lsn last = head();
  ASSERT_TRUE(write_batch());
  rig.crash();
  ASSERT_GT(last - superblock().durable, 2 * kMiB);
  zero_journal(superblock().durable, last);
  rig.open();
  EXPECT_EQ(rig.shard->health().code(), Errc::corrupt);
}

TEST_F(WriteLimitTest, TheLimitOfAnOlderSuperblockIsNotTrusted) {
  const Superblock older = superblock();
  write_journal(older.write_limit - head());
  const Lsn last = head();
  ASSERT_TRUE(write_batch());
  rig.crash();
  ASSERT_EQ(superblock().generation, older.generation + 1);
  for (const uint32_t copy : {0u, 1u}) {
    rig.device->rot(layout().superblock_offset(superblock_slot(older.generation + 1, copy)) + 100);
  }
  zero_journal(older.durable, last);
  rig.open();
  EXPECT_EQ(rig.shard->health().code(), Errc::corrupt);
}

TEST_F(WriteLimitTest, AFailedRenewalFencesTheShard) {
  const Lsn limit = superblock().write_limit;
  rig.device->fault = [this](const IoRequest& request) {
    return request.op == IoRequest::Op::write && request.offset < layout().journal_offset ? Errc::io_error : Errc::ok;
  };
  while (write_batch()) ASSERT_LE(head(), limit);
  EXPECT_EQ(rig.shard->health().code(), Errc::device_fenced);
}

TEST_F(WriteLimitTest, TheScrubIgnoresASuperblockThatIsBeingWritten) {
  test::Rig other({.shard_bytes = 20 * kMiB, .pool_bytes = 32 * kMiB});
  other.start();
  other.device->max_latency_us = 1'000'000;
  other.shard->start_conversions();
  other.device->max_latency_us = 10;
  other.shard->start_scrub();
  other.loop.run_until([&] { return other.shard->scrub_status().passes > 0; });
  EXPECT_EQ(other.counter("engine_corrupt_pages_total"), 0u);
}

TEST_F(WriteLimitTest, ALowerLimitAppliesAtOnceAndAHigherOneWhenDurable) {
  WriteLimit limit(rig.loop, 64 * kMiB, [] {});
  EXPECT_EQ(limit.propose(), Lsn{}) << "before the cluster's format allows it";
  limit.enable();
  const Lsn first = limit.propose();
  limit.advance(first);
  EXPECT_FALSE(limit.allows_batch());
  limit.confirm(first);
  const Lsn second = limit.propose();
  EXPECT_FALSE(limit.allows_batch());
  limit.confirm(second);
  EXPECT_TRUE(limit.allows_batch());
}

TEST_F(WriteLimitTest, ANewDeviceIdNeedsNoZeroedJournal) {
  write_journal(kMiB);
  rig.crash();
  rig.extent.device = Id128::random(rig.rng);
  const auto format = [](Shard::Context on, ShardExtent extent) {
    return format_shard(on.device, on.pool, extent, false);
  };
  ASSERT_TRUE(rig.loop.run(format, rig.context(), rig.extent));
  EXPECT_EQ(rig.device->counts[static_cast<size_t>(IoRequest::Op::write)], 3u);
  rig.open();
  EXPECT_GT(reads_after_crash(), 16u) << "without a limit the whole ring is searched";
  EXPECT_EQ(rig.shard->last_index(GroupId(1)), Index(0));
}

}  // namespace
}  // namespace cairn::engine
