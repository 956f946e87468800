// The scrub: what it finds, what it puts right, and that it gets out of the way.
#include <gtest/gtest.h>

#include <algorithm>

#include "base/crc32c.h"
#include "engine/journal/journal.h"
#include "engine/journal/superblock.h"
#include "engine/placement_hash.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

using test::chunk_id;
using test::kMegabyte;
using test::pattern;
using test::Rig;

// Has a copy of what the chunks should hold.
class Copies final : public RepairSource {
 public:
  explicit Copies(Rig& rig) : rig_(rig) {}
  Task<Result<mem::BufChain>> fetch(ChunkId chunk, uint32_t first_page, std::vector<uint32_t> crcs,
                                    CancelToken) override {
    ++asked;
    if (auto entry = std::exchange(applied_meanwhile, std::nullopt))
      CO_TRY(co_await Rig::propose(&rig_, *std::move(entry), mem::Purpose::client));
    if (std::exchange(checkpoints_meanwhile, false)) CO_TRY(co_await rig_.shard->checkpoint());
    if (!chunks.contains(chunk)) co_return Error(Errc::not_found);
    co_await rig_.loop.yield();
    const auto bytes = std::span(chunks[chunk]).subspan(size_t{first_page} * kPageBytes, crcs.size() * kPageBytes);
    co_return rig_.payload(bytes);
  }
  std::map<ChunkId, std::vector<std::byte>> chunks;
  int asked = 0;
  std::optional<Entry> applied_meanwhile;
  bool checkpoints_meanwhile = false;

 private:
  Rig& rig_;
};

class ShardScrubTest : public ::testing::Test {
 protected:
  static Rig::Options options() {
    Rig::Options options;
    options.shard.cache_bytes = 0;
    return options;
  }

  // Where on the device 4 KiB of these bytes stand.
  uint64_t place_of(std::span<const std::byte> bytes) {
    const auto found = std::search(rig.contents->begin() + static_cast<ptrdiff_t>(data_begin()), rig.contents->end(),
                                   bytes.begin(), bytes.begin() + kPageBytes);
    EXPECT_NE(found, rig.contents->end());
    return static_cast<uint64_t>(found - rig.contents->begin());
  }
  uint64_t data_begin() const { return ShardLayout::of(rig.extent)->data_offset; }
  std::span<std::byte> unit_at(uint64_t place) { return std::span(*rig.contents).subspan(place, kUnitBytes); }

  // A range goes to the beginning of the clone.
  Result<void> clone(uint64_t source, uint64_t target, Extent range = {}) {
    Entry entry = Rig::simple_entry(EntryKind::chunk_clone, chunk_id(target), 0, range.length);
    entry.source = chunk_id(source);
    entry.source_offset = range.offset;
    return rig.run(std::move(entry));
  }
  void scrub() {
    rig.shard->start_scrub();
    rig.loop.run_until([&] { return !rig.shard->scrub_status().asked; });
  }
  std::vector<std::pair<ChunkId, std::vector<uint32_t>>> damaged() {
    std::vector<std::pair<ChunkId, std::vector<uint32_t>>> list;
    for (auto& chunk : rig.shard->damaged(100)) list.emplace_back(chunk.chunk, chunk.pages);
    return list;
  }

  Copies copies{rig};  // outlives the shard, which may be repairing when it closes
  Rig rig{options()};
};

TEST_F(ShardScrubTest, FindsWhatNobodyReads) {
  rig.start();
  const auto bytes = pattern(kMegabyte, 1);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, bytes));
  ASSERT_TRUE(rig.write(chunk_id(2), 0, pattern(5 * 4096, 2)));  // small: goes home with the checkpoint
  ASSERT_TRUE(rig.checkpoint());
  scrub();
  EXPECT_TRUE(damaged().empty());

  rig.device->rot(place_of(std::span(bytes).subspan(17 * 4096)) + 7);
  rig.device->rot(place_of(pattern(5 * 4096, 2)) + 4095);
  scrub();
  EXPECT_EQ(damaged(),
            (std::vector<std::pair<ChunkId, std::vector<uint32_t>>>{{chunk_id(1), {17}}, {chunk_id(2), {0}}}));
  EXPECT_EQ(rig.shard->scrub_status().damaged_pages, 2u);
  EXPECT_EQ(rig.read(chunk_id(1), 17 * 4096, 4096).code(), Errc::corrupt);

  // Written again or deleted, a page is damaged no more.
  ASSERT_TRUE(rig.write(chunk_id(1), 17 * 4096, pattern(4096, 3)));
  ASSERT_TRUE(rig.remove(chunk_id(2)));
  ASSERT_TRUE(rig.checkpoint());
  scrub();
  EXPECT_TRUE(damaged().empty());
}

TEST_F(ShardScrubTest, CorruptPagesStayListedInClonesOfADeletedChunk) {
  rig.start();
  const auto bytes = pattern(size_t{2} * kUnitBytes, 1);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, bytes));
  ASSERT_TRUE(rig.checkpoint());
  for (const size_t page : {3U, 17U}) rig.device->rot(place_of(std::span(bytes).subspan(page * kPageBytes)));
  scrub();
  ASSERT_TRUE(clone(1, 2));
  ASSERT_TRUE(clone(1, 3, {kUnitBytes, kUnitBytes}));
  ASSERT_TRUE(rig.remove(chunk_id(1)));
  ASSERT_TRUE(rig.checkpoint());
  const decltype(damaged()) expected{{chunk_id(2), {3, 17}}, {chunk_id(3), {1}}};
  EXPECT_EQ(damaged(), expected);
  rig.reopen();
  EXPECT_EQ(damaged(), expected);
}

// Version 5 of a chunk has a corrupt first page, which nobody has read.
class CorruptVersionTest : public ShardScrubTest {
 protected:
  void SetUp() override {
    rig.options.shard.repair = &copies;
    rig.start();
    ASSERT_TRUE(rig.write(version(5), 0, content));
    ASSERT_TRUE(rig.checkpoint());
    rig.device->rot(place_of(content));
  }
  static ChunkId version(uint8_t number, uint64_t chunk = 1) {
    ChunkId id = chunk_id(chunk);
    id.bytes[0] = kFirstVersionedTag;
    id.bytes[11] = number;
    return id;
  }
  Result<void> clone_to(uint8_t number) {
    Entry entry = Rig::simple_entry(EntryKind::chunk_clone, version(number));
    entry.source = version(5);
    return rig.run(std::move(entry));
  }
  bool lists_only(uint8_t number) { return damaged().size() == 1 && damaged().front().first == version(number); }

  const std::vector<std::byte> content = pattern(kUnitBytes, 1);
};

TEST_F(CorruptVersionTest, AReadListsTheOtherVersions) {
  ASSERT_TRUE(clone_to(2));
  ASSERT_TRUE(clone_to(9));
  ASSERT_TRUE(rig.write(version(7, 2), 0, pattern(kPageBytes, 2)));
  copies.chunks[version(2)] = copies.chunks[version(5)] = content;
  ASSERT_TRUE(rig.read(version(5)));
  rig.loop.run_for(seconds(1));
  EXPECT_EQ(rig.shard->scrub_status().repaired_pages, 2U);
  EXPECT_TRUE(lists_only(9));
}

TEST_F(CorruptVersionTest, AnIdleShardSavesWhatAReadHasFound) {
  ASSERT_FALSE(rig.read(version(5)));
  rig.loop.run_for(rig.options.shard.checkpoint_interval + seconds(1));
  rig.crash();
  rig.open();
  EXPECT_TRUE(lists_only(5));
}

TEST_F(CorruptVersionTest, TheRepairAfterAReadSurvivesACrash) {
  copies.chunks[version(5)] = content;
  ASSERT_TRUE(rig.read(version(5)));
  rig.loop.run_for(seconds(1));
  rig.crash();
  copies.chunks.clear();
  rig.open();
  EXPECT_EQ(rig.read(version(5)), content);
}

TEST_F(CorruptVersionTest, ThePageStaysListedWhileTheScrubReadsIt) {
  ASSERT_FALSE(rig.read(version(5)));
  rig.device->fault = [this](const IoRequest&) {
    EXPECT_TRUE(lists_only(5));
    return Errc::ok;
  };
  scrub();
  rig.device->fault = {};
}

TEST_F(CorruptVersionTest, TheScrubReturnsToACloneThatItHasPassed) {
  ASSERT_TRUE(rig.write(version(3), 0, pattern(kMegabyte, 2)));
  ASSERT_TRUE(rig.checkpoint());
  rig.loop.run_for(seconds(5));
  rig.device->max_latency_us = 1'000'000;
  rig.shard->start_scrub();
  rig.loop.run_until([this] { return rig.counter("engine_scrubbed_bytes_total") > 0; });
  rig.device->max_latency_us = 1;
  ASSERT_TRUE(clone_to(2));
  ASSERT_TRUE(rig.remove(version(5)));
  ASSERT_TRUE(damaged().empty());
  rig.loop.run_until([this] { return !rig.shard->scrub_status().asked; });
  EXPECT_TRUE(lists_only(2));
}

TEST_F(CorruptVersionTest, ACloneAndADeleteDuringACheckpointSurviveACrash) {
  ASSERT_FALSE(rig.read(version(5)));
  ASSERT_TRUE(rig.write(version(7), 0, pattern(kPageBytes, 2)));
  rig.loop.run_for(seconds(5));
  rig.device->max_latency_us = 1'000'000;
  Scope scope(rig.loop);
  scope.spawn(+[](Shard* shard) -> Task<void> { (void)co_await shard->checkpoint(); }, rig.shard.get());
  rig.loop.run_until([this] { return rig.device->under_way() > 0; });
  rig.device->max_latency_us = 1;
  EXPECT_TRUE(clone_to(9));
  EXPECT_TRUE(rig.remove(version(5)));
  EXPECT_EQ(scope.running(), 1U);
  rig.loop.run_until([&] { return scope.running() == 0; });
  rig.crash();
  rig.open();
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_TRUE(lists_only(9));
}

TEST_F(ShardScrubTest, ACloneOfACorruptPageIsRepaired) {
  rig.options.shard.repair = &copies;
  rig.start();
  const auto bytes = copies.chunks[chunk_id(2)] = pattern(kUnitBytes, 1);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, bytes));
  ASSERT_TRUE(rig.checkpoint());
  rig.device->rot(place_of(bytes));
  scrub();
  ASSERT_TRUE(clone(1, 2));
  rig.loop.run_for(seconds(1));
  EXPECT_EQ(rig.shard->scrub_status().repaired_pages, 1U);
}

TEST_F(ShardScrubTest, AFailedReadOfAMapDoesNotSkipItsChunk) {
  rig.options.starts_conversions = true;
  rig.start();
  ASSERT_TRUE(rig.write(chunk_id(1), 0, pattern(kUnitBytes, 1)));
  const auto scrub_with_failed_reads = [this](int count) {
    rig.reopen();
    rig.store->set_fault_hook([&count](kv::MemoryStore::Operation operation) {
      return operation == kv::MemoryStore::Operation::get && count-- > 0 ? Errc::io_error : Errc::ok;
    });
    scrub();
    rig.store->set_fault_hook({});
  };
  scrub_with_failed_reads(3);
  EXPECT_EQ(rig.counter("engine_scrubbed_bytes_total"), kUnitBytes);
  EXPECT_TRUE(damaged().empty());
  scrub_with_failed_reads(1000);
  EXPECT_EQ(damaged().size(), 1U);
  scrub();
  EXPECT_TRUE(damaged().empty());
}

// The device has confirmed a write and done nothing, or has put it elsewhere: each page is whole in itself.
TEST_F(ShardScrubTest, FindsLostAndMisdirectedWrites) {
  rig.start();
  const auto old_bytes = pattern(kUnitBytes, 1);
  const auto bytes = pattern(kUnitBytes, 2);
  const auto other = pattern(kUnitBytes, 3);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, bytes));
  ASSERT_TRUE(rig.write(chunk_id(2), 0, other));
  ASSERT_TRUE(rig.write(chunk_id(3), 0, other));
  ASSERT_TRUE(rig.checkpoint());
  std::ranges::copy(old_bytes, unit_at(place_of(bytes)).begin());
  scrub();
  ASSERT_EQ(damaged().size(), 1u);
  EXPECT_EQ(damaged().front().first, chunk_id(1));
  EXPECT_EQ(damaged().front().second.size(), 16u);

  std::ranges::copy(pattern(kUnitBytes, 2), unit_at(place_of(other)).begin());  // chunk 1's write, one place too far
  scrub();
  EXPECT_EQ(damaged().size(), 2u);
}

TEST_F(ShardScrubTest, RepairsInAFreshPlace) {
  rig.options.shard.repair = &copies;
  rig.start();
  const auto bytes = copies.chunks[chunk_id(1)] = pattern(200'000 / 4096 * 4096, 1);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, bytes));
  ASSERT_TRUE(rig.checkpoint());
  const uint64_t place = place_of(bytes);
  rig.device->rot(place + 5);
  rig.device->rot(place + 3 * 4096);
  const std::vector<std::byte> spoiled(unit_at(place).begin(), unit_at(place).end());
  scrub();
  EXPECT_TRUE(damaged().empty());
  EXPECT_EQ(rig.shard->scrub_status().repaired_pages, 2u);
  EXPECT_TRUE(std::ranges::equal(unit_at(place), spoiled)) << "the old place was written to";
  EXPECT_NE(place_of(bytes), place);

  // A repair is durable when its pass ends, even right after another one.
  rig.device->rot(place_of(std::span(bytes).subspan(kUnitBytes)));
  scrub();
  rig.crash();
  rig.options.shard.repair = nullptr;
  rig.open();
  EXPECT_EQ(rig.read(chunk_id(1)).value(), bytes);

  // And the old one comes back.
  ASSERT_TRUE(rig.remove(chunk_id(1)));
  ASSERT_TRUE(rig.checkpoint());
  rig.loop.run_for(seconds(1));
  EXPECT_EQ(rig.shard->usage().free_bytes, rig.shard->usage().total_bytes);
}

TEST_F(ShardScrubTest, APageWithoutASourceDoesNotHoldUpTheRestOfItsUnit) {
  constexpr uint32_t kLastPageOffset = kUnitBytes - kPageBytes;
  rig.start();
  const auto bytes = pattern(kUnitBytes, 1);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, bytes));
  ASSERT_TRUE(rig.checkpoint());
  const uint64_t place = place_of(bytes);
  std::ranges::fill(unit_at(place), std::byte{0xa5});
  OfferedPages pages;
  for (uint32_t at = 0; at < kLastPageOffset; at += kPageBytes)
    pages[at / kPageBytes] = rig.payload(std::span(bytes).subspan(at, kPageBytes)).slices().front();
  const auto repair = [&] { return rig.loop.run(&Shard::repair, rig.shard.get(), chunk_id(1), pages, CancelToken()); };
  EXPECT_TRUE(repair());
  pages[15] = mem::Buf();
  EXPECT_EQ(repair().code(), Errc::corrupt);
  EXPECT_EQ(rig.shard->scrub_status().repaired_pages, 15U);
  pages.clear();

  rig.crash();
  rig.open();
  EXPECT_EQ(damaged(), (decltype(damaged()){{chunk_id(1), {15}}}));
  EXPECT_EQ(rig.read(chunk_id(1), 0, kLastPageOffset).value(), std::vector(bytes.begin(), bytes.end() - kPageBytes));
  EXPECT_EQ(rig.read(chunk_id(1), kLastPageOffset, kPageBytes).code(), Errc::corrupt);

  // The page is readable again when the fault ends.
  std::ranges::copy(bytes, unit_at(place).begin());
  EXPECT_EQ(rig.read(chunk_id(1)).value(), bytes);
  ASSERT_TRUE(rig.remove(chunk_id(1)));
  ASSERT_TRUE(rig.checkpoint());
  rig.loop.run_for(seconds(1));
  EXPECT_EQ(rig.shard->usage().free_bytes, rig.shard->usage().total_bytes);
}

TEST_F(ShardScrubTest, AReadOfDamageIsAnsweredByTheSource) {
  rig.options.shard.repair = &copies;
  rig.start();
  const auto bytes = copies.chunks[chunk_id(1)] = pattern(kUnitBytes, 1);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, bytes));
  ASSERT_TRUE(rig.checkpoint());
  rig.device->rot(place_of(bytes) + 4096);
  EXPECT_EQ(rig.read(chunk_id(1)).value(), bytes);
  // Soon it isn't damaged any more.
  rig.loop.run_for(seconds(1));
  const int asked = copies.asked;
  EXPECT_EQ(rig.shard->scrub_status().repaired_pages, 1u);
  EXPECT_EQ(rig.read(chunk_id(1)).value(), bytes);
  EXPECT_EQ(copies.asked, asked);
}

TEST_F(ShardScrubTest, AReadReturnsTheWriteThatOvertakesItsRepair) {
  rig.options.shard.repair = &copies;
  rig.start();
  const auto old_bytes = pattern(kUnitBytes, 1);
  const auto bytes = copies.chunks[chunk_id(1)] = pattern(kUnitBytes, 2);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, old_bytes));
  ASSERT_TRUE(rig.checkpoint());
  rig.device->rot(place_of(old_bytes) + 4096);
  copies.applied_meanwhile = rig.write_entry(chunk_id(1), 0, bytes);
  const auto read = rig.read(chunk_id(1));
  ASSERT_TRUE(read) << read.error().to_string();
  EXPECT_EQ(*read, bytes);
}

// A replica that is at another entry of the log has other bytes: none of them is taken.
TEST_F(ShardScrubTest, TakesNothingThatDoesNotMatch) {
  rig.options.shard.repair = &copies;
  rig.start();
  const auto bytes = pattern(kUnitBytes, 1);
  copies.chunks[chunk_id(1)] = pattern(kUnitBytes, 2);
  ASSERT_TRUE(rig.write(chunk_id(1), 0, bytes));
  ASSERT_TRUE(rig.checkpoint());
  rig.device->rot(place_of(bytes) + 4096);
  EXPECT_EQ(rig.read(chunk_id(1)).code(), Errc::corrupt);
  scrub();
  EXPECT_GT(copies.asked, 1);
  EXPECT_EQ(damaged().size(), 1u);
  EXPECT_EQ(rig.read(chunk_id(1), 0, 4096).value(), pattern(4096, 1));
}

// Rot below the durable mark would make the next opening after a crash find a damaged journal.
TEST_F(ShardScrubTest, RotInTheJournalIsCuredByACheckpoint) {
  rig.start();
  const Lsn first = rig.loop
                        .run([](Shard::Context c, ShardExtent e) { return load_superblock(c.device, c.pool, e); },
                             rig.context(), rig.extent)
                        ->tail;
  for (uint64_t i = 1; i <= 5; ++i) ASSERT_TRUE(rig.write(chunk_id(i), 0, pattern(4096, i)));
  rig.device->rot(Journal::device_offset(*ShardLayout::of(rig.extent), first) + 30);
  scrub();
  rig.loop.run_for(seconds(1));
  rig.crash();
  rig.open();
  ASSERT_TRUE(rig.shard->health());
  for (uint64_t i = 1; i <= 5; ++i) EXPECT_EQ(rig.read(chunk_id(i)).value(), pattern(4096, i));
}

TEST_F(ShardScrubTest, ACorruptJournalPageStaysReportedAndReturnsWhenItReadsRight) {
  rig.start();
  for (uint64_t i = 1; i <= 3; ++i) ASSERT_TRUE(rig.write(chunk_id(i), 0, pattern(4096, i)));
  rig.crash();
  const auto page = std::ranges::search(*rig.contents, pattern(4096, 1));
  ASSERT_FALSE(page.empty());
  const auto place = static_cast<size_t>(page.begin() - rig.contents->begin());
  (*rig.contents)[place] ^= std::byte{1};
  rig.open();
  EXPECT_EQ(damaged().size(), 1U) << "before anybody has read it";
  ASSERT_TRUE(rig.checkpoint());
  rig.crash();
  rig.open();
  rig.loop.run_for(seconds(1));
  EXPECT_EQ(damaged().size(), 1U) << "after the checkpoint has given it up";
  EXPECT_EQ(rig.read(chunk_id(1)).code(), Errc::corrupt);

  rig.crash();
  (*rig.contents)[place] ^= std::byte{1};
  rig.open();
  rig.loop.run_for(seconds(1));
  EXPECT_TRUE(damaged().empty());
  for (uint64_t i = 1; i <= 3; ++i) EXPECT_EQ(rig.read(chunk_id(i)).value(), pattern(4096, i));
}

TEST_F(ShardScrubTest, ARottenSuperblockIsWrittenAnew) {
  rig.start();
  ASSERT_TRUE(rig.write(chunk_id(1), 0, pattern(4096, 1)));
  ASSERT_TRUE(rig.checkpoint());
  const auto newest = [&] {
    return rig.loop.run([](Shard::Context c, ShardExtent e) { return load_superblock(c.device, c.pool, e); },
                        rig.context(), rig.extent);
  };
  const uint64_t generation = newest()->generation;
  rig.device->rot(ShardLayout::of(rig.extent)->superblock_offset(superblock_slot(generation, 1)) + 50);
  scrub();
  rig.loop.run_for(seconds(1));
  EXPECT_GT(newest()->generation, generation);
}

TEST_F(ShardScrubTest, ThePassIsSpreadOverTheIntervalAndSurvivesRestarts) {
  rig.options.shard.scrub_interval = seconds(1000);
  rig.start();
  for (uint64_t i = 1; i <= 5; ++i) ASSERT_TRUE(rig.write(chunk_id(i), 0, pattern(kChunkBytes, i)));
  ASSERT_TRUE(rig.checkpoint());
  rig.loop.run_for(seconds(500));
  const ScrubStatus half = rig.shard->scrub_status();
  EXPECT_EQ(half.passes, 0u);
  EXPECT_GE(half.checked_bytes, 2 * kChunkBytes);
  EXPECT_LE(half.checked_bytes, 3 * kChunkBytes);
  EXPECT_EQ(half.total_bytes, 5 * kChunkBytes);
  EXPECT_NEAR(half.left.seconds(), 400, 5);
  rig.reopen();
  EXPECT_EQ(rig.shard->scrub_status().checked_bytes, half.checked_bytes);
  EXPECT_NEAR(rig.shard->scrub_status().left.seconds(), 400, 65);
  rig.loop.run_for(seconds(600));
  EXPECT_EQ(rig.shard->scrub_status().passes, 1u);
}

TEST_F(ShardScrubTest, ARequestedPassResumesAfterARestartUnlessItIsRequestedAgain) {
  constexpr uint64_t kStoredChunks = 40;
  rig.options.starts_conversions = true;
  rig.start();
  for (uint64_t i = 1; i <= kStoredChunks; ++i) ASSERT_TRUE(rig.write(chunk_id(i), 0, pattern(kUnitBytes, i)));
  ASSERT_TRUE(rig.checkpoint());
  for (const bool is_requested_again : {false, true}) {
    rig.shard->start_scrub();
    rig.loop.run_until([this] { return rig.shard->scrub_status().checked_bytes > 2 * kUnitBytes; });
    rig.reopen();
    const ScrubStatus resumed = rig.shard->scrub_status();
    ASSERT_TRUE(resumed.asked);
    EXPECT_GT(resumed.checked_bytes, 0U);
    if (is_requested_again) rig.shard->start_scrub();
    rig.loop.run_for(seconds(60));
    EXPECT_EQ(rig.counter("engine_scrubbed_bytes_total"),
              kStoredChunks * kUnitBytes - (is_requested_again ? 0 : resumed.checked_bytes));
    rig.crash();
    rig.open();
    EXPECT_FALSE(rig.shard->scrub_status().asked);
    EXPECT_TRUE(rig.shard->scrub_status().was_last_requested);
  }
}

TEST_F(ShardScrubTest, AnIdleShardSavesTheTimeThatItHasWaited) {
  rig.options.shard.scrub_interval = seconds(1000);
  rig.start();
  ASSERT_TRUE(rig.write(chunk_id(1), 0, pattern(kUnitBytes, 1)));
  rig.reopen();
  rig.loop.run_for(seconds(30));
  rig.reopen();
  EXPECT_NEAR(rig.shard->scrub_status().left.seconds(), 870, 5);
  rig.loop.run_for(seconds(700));
  rig.crash();
  rig.open();
  rig.loop.run_for(seconds(400));
  EXPECT_EQ(rig.shard->scrub_status().passes, 1U);
}

// Overdue by any measure, it still leaves nine tenths of the device's time to others.
TEST_F(ShardScrubTest, TakesASmallShareOfTheDevice) {
  rig.options.shard.scrub_interval = milliseconds(1);
  rig.start();
  for (uint64_t i = 1; i <= 5; ++i) ASSERT_TRUE(rig.write(chunk_id(i), 0, pattern(kChunkBytes, i)));
  ASSERT_TRUE(rig.checkpoint());
  const uint64_t before = rig.device->counts[static_cast<size_t>(IoRequest::Op::read)];
  rig.loop.run_for(seconds(1));
  const uint64_t reads = rig.device->counts[static_cast<size_t>(IoRequest::Op::read)] - before;
  EXPECT_GT(reads, 500u);
  EXPECT_LT(reads * (rig.device->max_latency_us / 2), 110'000u);  // microseconds
}

TEST_F(ShardScrubTest, BesideClientsEachUnitWaitsForItsTurn) {
  struct Pace final : BackgroundPace {
    bool yields() override { return has_clients; }
    Task<Result<void>> admit(uint64_t bytes, CancelToken /*cancel*/, Work /*work*/) override {
      admitted += bytes;
      co_return Result<void>();
    }
    bool has_clients = false;
    uint64_t admitted = 0;
  };
  static Pace pace;  // It must outlive the rig.
  pace = {};
  rig.options.shard.pace = &pace;
  rig.start();
  ASSERT_TRUE(rig.write(chunk_id(1), 0, pattern(kChunkBytes, 1)));
  ASSERT_TRUE(rig.checkpoint());
  scrub();
  EXPECT_EQ(pace.admitted, 0U);
  pace.has_clients = true;
  const uint64_t before = rig.device->counts[static_cast<size_t>(IoRequest::Op::read)];
  scrub();
  EXPECT_GE(pace.admitted, kChunkBytes);
  EXPECT_GE(rig.device->counts[static_cast<size_t>(IoRequest::Op::read)] - before, kUnitsPerChunk);
}

TEST_F(ShardScrubTest, ARepairDoesNotUndoAWriteWithTheSameChecksum) {
  const auto with_own_crc = [](std::vector<std::byte> page) {
    const uint32_t crc = crc32c(page.data(), kPageBytes - 4, 77);
    for (size_t i = 0; i < 4; ++i) page[kPageBytes - 4 + i] = static_cast<std::byte>(crc >> (8 * i));
    return page;
  };
  const auto older = with_own_crc(pattern(kPageBytes, 1));
  const auto newer = with_own_crc(pattern(kPageBytes, 2));
  rig.options.shard.repair = &copies;
  rig.start();
  ASSERT_TRUE(rig.write(chunk_id(1), 0, older));
  ASSERT_TRUE(rig.checkpoint());
  rig.device->rot(place_of(older));
  copies.chunks[chunk_id(1)] = older;
  copies.applied_meanwhile = rig.write_entry(chunk_id(1), 0, newer);
  copies.checkpoints_meanwhile = true;
  // The second pass begins after the repair that the first one has started.
  for (int pass = 0; pass < 2; ++pass) scrub();
  ASSERT_EQ(copies.asked, 1);
  EXPECT_TRUE(rig.read(chunk_id(1)).value() == newer);
}

}  // namespace
}  // namespace cairn::engine
