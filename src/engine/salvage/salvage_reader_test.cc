#include "engine/salvage_reader.h"

#include <gtest/gtest.h>

#include <cstring>
#include <set>

#include "base/crc32c.h"
#include "engine/journal/journal.h"
#include "engine/maps/chunk_record.h"
#include "engine/testing/rig.h"

namespace cairn::engine::test {
namespace {

struct SalvageReading : ::testing::Test {
  SalvageReading() { rig.start(); }

  // Odd ones are inline in the journal, and even ones are written to units.
  static std::vector<std::byte> content(uint64_t number) { return pattern(number % 2 == 1 ? 9000 : 140'000, number); }
  void write(uint64_t first, uint64_t last) {
    for (uint64_t number = first; number <= last; ++number)
      ASSERT_TRUE(rig.write(chunk_id(number), 0, content(number)));
  }
  bool is_intact(uint64_t number) {
    const auto bytes = rig.read(chunk_id(number));
    return bytes && *bytes == content(number);
  }
  // Returns whether the reader is complete.
  bool open_reader(bool may_be_stale = false) {
    rig.device->fault = [](const IoRequest& request) {
      EXPECT_TRUE(request.op == IoRequest::Op::read);
      return Errc::ok;
    };
    const SalvageReader::Source source{*rig.pool, *rig.device, *rig.store, may_be_stale};
    auto reader = rig.loop.run(&SalvageReader::open, source, rig.extent).value();
    const bool is_complete = reader->check_complete().has_value();
    rig.shard = std::move(reader);
    return is_complete;
  }
  void apply_all() const {
    for (const Entry& entry : rig.shard->recovered()) rig.shard->apply(entry);
  }
  uint64_t next_batch() const { return Journal::device_offset(layout, Lsn(rig.shard->journal_position().now)); }

  Rig rig;
  const ShardLayout layout = ShardLayout::of(rig.extent).value();
};

TEST_F(SalvageReading, EntriesAreInvisibleUntilTheyAreApplied) {
  write(1, 3);
  ASSERT_TRUE(rig.checkpoint());
  write(4, 5);
  ASSERT_TRUE(rig.remove(chunk_id(1)));
  ASSERT_TRUE(rig.write(chunk_id(2), kPageBytes, pattern(kPageBytes, 9)));
  Entry clone_of_nothing = Rig::simple_entry(EntryKind::chunk_clone, chunk_id(6));
  clone_of_nothing.source = chunk_id(99);
  ASSERT_TRUE(rig.run(std::move(clone_of_nothing)));
  rig.crash();
  rig.device->rot(layout.superblock_offset(0) + 50);
  ASSERT_TRUE(open_reader());
  EXPECT_EQ(rig.shard->applied_index(GroupId(1)).value, 3U);
  EXPECT_TRUE(is_intact(1) && is_intact(2));
  EXPECT_EQ(rig.read(chunk_id(4)).code(), Errc::not_found);
  apply_all();
  EXPECT_EQ(rig.read(chunk_id(1)).code(), Errc::not_found);
  EXPECT_EQ(rig.read(chunk_id(2)).code(), Errc::corrupt);
  EXPECT_TRUE(is_intact(3) && is_intact(4) && is_intact(5));
  EXPECT_TRUE(rig.read(chunk_id(6)).value().empty());
  EXPECT_EQ(rig.shard->list({}, 10).size(), 5U);
}

TEST_F(SalvageReading, OnlyIntactPagesCountAsClientData) {
  ASSERT_TRUE(rig.write(chunk_id(1), 0, pattern(size_t{2} * kUnitBytes, 1)));
  ASSERT_TRUE(rig.checkpoint());
  ASSERT_TRUE(rig.write(chunk_id(2), 0, pattern(size_t{2} * kUnitBytes, 2)));
  rig.crash();
  const SalvageReader::Source source{*rig.pool, *rig.device, *rig.store};
  const auto reader = rig.loop.run(&SalvageReader::open, source, rig.extent).value();
  std::set<uint64_t> all;
  for (uint32_t unit = 0; unit < layout.unit_count; ++unit) all.insert(layout.unit_offset(Unit(unit)) + 512);
  std::set<uint64_t> unused = all;
  ASSERT_TRUE(rig.loop.run(&SalvageReader::drop_intact_offsets, reader.get(), &unused));
  std::erase_if(all, [&](uint64_t offset) { return unused.contains(offset); });
  ASSERT_EQ(all.size(), 4U);
  const uint64_t overwritten = *all.begin();
  rig.device->rot(overwritten);
  ASSERT_TRUE(rig.loop.run(&SalvageReader::drop_intact_offsets, reader.get(), &all));
  EXPECT_EQ(all, std::set<uint64_t>{overwritten});
}

TEST_F(SalvageReading, OnlyAChunkWithNeitherMapNorJournalRecordIsLost) {
  write(1, 4);
  const uint64_t fourth = next_batch() - kPageBytes;
  write(5, 5);
  rig.close();
  rig.store->corrupt_key(mark_key(KeySpace::group_mark, GroupId(1)));
  for (const uint64_t number : {2, 3, 4}) rig.store->corrupt_key(chunk_key(chunk_id(number)));
  rig.device->rot(fourth);
  EXPECT_FALSE(open_reader());
  apply_all();
  for (const uint64_t number : {1, 2, 3, 5}) EXPECT_TRUE(is_intact(number)) << number;
  EXPECT_EQ(rig.read(chunk_id(4)).code(), Errc::not_found);
}

TEST_F(SalvageReading, EntriesAfterACorruptBatchAreFoundAndNoVersionIsClaimed) {
  write(1, 1);
  ASSERT_TRUE(rig.checkpoint());
  const uint64_t second = next_batch();
  write(2, 5);
  rig.crash();
  rig.device->rot(second);
  for (int round = 0; round < 2; ++round) {
    EXPECT_FALSE(open_reader());
    EXPECT_EQ(rig.shard->applied_index(GroupId(1)).value, 0U);
    apply_all();
    for (const uint64_t number : {1, 3, 4, 5}) EXPECT_TRUE(is_intact(number)) << number;
    for (uint32_t slot = 0; slot < kSuperblockSlots; ++slot) rig.device->rot(layout.superblock_offset(slot) + 50);
  }
}

TEST_F(SalvageReading, TheJournalReplacesTheMapOfAListedChunk) {
  write(1, 3);
  ASSERT_TRUE(rig.write(chunk_id(3), 0, pattern(kPageBytes, 9)));
  rig.close();
  EXPECT_TRUE(open_reader());
  for (const uint64_t number : {1, 2, 3}) rig.store->corrupt_key(chunk_key(chunk_id(number)));
  EXPECT_TRUE(is_intact(1) && is_intact(2));
  EXPECT_EQ(rig.read(chunk_id(3)).code(), Errc::corrupt);
}

TEST_F(SalvageReading, TheMapsReplaceACorruptIndex) {
  rig.shard->start_conversions();
  write(1, 1);
  ASSERT_TRUE(rig.checkpoint());
  write(2, 2);
  rig.close();
  const kv::Mutation invalid[] = {{key_prefix(KeySpace::index) + "c", "invalid"}};
  ASSERT_TRUE(rig.store->write(invalid));
  EXPECT_TRUE(open_reader());
  EXPECT_TRUE(is_intact(1) && is_intact(2));
}

TEST_F(SalvageReading, AStaleMapYieldsOnlyWhatItsChecksumsProve) {
  std::vector<std::byte> sealed = pattern(kPageBytes, 7);
  const uint32_t crc = crc32c(sealed.data(), kPageBytes - 4);
  std::memcpy(&sealed[kPageBytes - 4], &crc, 4);
  write(1, 1);
  ASSERT_TRUE(rig.write(chunk_id(2), 0, sealed));
  ASSERT_TRUE(rig.write(chunk_id(3), kPageBytes, content(3)));
  rig.close();
  EXPECT_TRUE(open_reader());
  EXPECT_TRUE(rig.read(chunk_id(2)).value() == sealed);
  EXPECT_TRUE(rig.read(chunk_id(3), 10, 100).value() == std::vector<std::byte>(100));
  EXPECT_TRUE(open_reader(true));
  EXPECT_TRUE(is_intact(1));
  EXPECT_EQ(rig.read(chunk_id(2)).code(), Errc::corrupt);
  EXPECT_EQ(rig.read(chunk_id(3)).code(), Errc::corrupt);
  for (uint32_t unit = 0; unit < layout.unit_count; ++unit) rig.device->rot(layout.unit_offset(Unit(unit)));
  EXPECT_EQ(rig.read(chunk_id(1)).code(), Errc::corrupt);
}

}  // namespace
}  // namespace cairn::engine::test
