#include "engine/maps/stored_index.h"

#include <gtest/gtest.h>

#include "engine/maps/chunk_record.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

class StoredIndexTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kClones = 200;

  // As an older release leaves it.
  StoredIndexTest() {
    rig.start();
    EXPECT_TRUE(rig.write(test::chunk_id(0), 0, data));
    for (uint64_t i = 1; i <= kClones; ++i) clone(i);
    EXPECT_TRUE(rig.checkpoint());
    EXPECT_TRUE(index_records().empty());
  }

  void clone(uint64_t number) {
    Entry entry = test::Rig::simple_entry(EntryKind::chunk_clone, test::chunk_id(number));
    entry.source = test::chunk_id(0);
    ASSERT_TRUE(rig.run(std::move(entry)));
  }
  void convert() {
    rig.options.starts_conversions = true;
    rig.shard->start_conversions();
    rig.reopen();
    ASSERT_TRUE(starts_from_index());
  }
  void put(std::string key, std::optional<std::string> value) {
    const kv::Mutation mutation{std::move(key), std::move(value)};
    ASSERT_TRUE(rig.store->write({&mutation, 1}));
  }
  std::map<std::string, std::string> index_records() const {
    std::map<std::string, std::string> records;
    for (const auto& [key, value] : rig.store->contents()) {
      if (key.starts_with(key_prefix(KeySpace::index))) records.emplace(key, value);
    }
    return records;
  }
  Result<bool> load_index() {
    ChunkIndex chunks;
    const Splits splits;
    StoredIndex index(*rig.store, chunks, splits, ShardLayout::of(rig.extent)->unit_count);
    const auto identity = decode_identity(rig.store->contents().at(key_prefix(KeySpace::identity)));
    return rig.loop.run(&StoredIndex::load, &index, identity->checkpoint);
  }
  bool starts_from_index() { return load_index().value_or(false); }
  void expect_intact() {
    ASSERT_TRUE(rig.shard->health());
    const auto walked = rig.check_space();
    ASSERT_TRUE(walked) << walked.error().message();
    EXPECT_TRUE(*rig.read(test::chunk_id(0)) == data);
  }

  const std::vector<std::byte> data = test::pattern(size_t{4} * kUnitBytes, 1);
  test::Rig rig;
};

TEST_F(StoredIndexTest, AStartReadsOnlyTheMapsThatTheJournalChanges) {
  convert();
  ASSERT_TRUE(rig.remove(test::chunk_id(kClones)));
  for (uint64_t i = 1; i < kClones; ++i) rig.store->corrupt_key(chunk_key(test::chunk_id(i)));
  rig.crash();
  rig.open();
  ASSERT_TRUE(rig.shard->health());
  EXPECT_EQ(rig.counter("engine_map_loads_total"), 1U);
  EXPECT_EQ(rig.shard->list({}, SIZE_MAX).size(), kClones);
  EXPECT_EQ(rig.shard->usage().shared_bytes, data.size());
  EXPECT_EQ(rig.shard->stored_bytes(GroupId(1)), data.size());
  EXPECT_EQ(rig.read(test::chunk_id(1)).code(), Errc::corrupt);
  EXPECT_TRUE(*rig.read(test::chunk_id(0)) == data);
}

TEST_F(StoredIndexTest, AChunkWithACorruptMapCanBeDeletedOrRestored) {
  convert();
  for (const uint64_t i : {1U, 2U}) rig.store->corrupt_key(chunk_key(test::chunk_id(i)));
  rig.reopen();
  const ChunkId restored = test::chunk_id(2);
  ASSERT_EQ(rig.read(restored).code(), Errc::corrupt);
  ASSERT_TRUE(rig.remove(test::chunk_id(1)));
  ASSERT_TRUE(rig.loop.run(&Shard::restore, rig.shard.get(), restored, rig.write_entry(restored, 0, data).payload,
                           CancelToken()));
  rig.crash();
  rig.open();
  ASSERT_TRUE(rig.shard->health());
  EXPECT_TRUE(starts_from_index());
  EXPECT_FALSE(rig.shard->stat(test::chunk_id(1)));
  EXPECT_TRUE(rig.read(restored).value() == data);
  EXPECT_TRUE(rig.read(test::chunk_id(0)).value() == data);
}

TEST_F(StoredIndexTest, ALostCorruptOrStaleRecordIsRebuiltFromTheMaps) {
  convert();
  const auto old = index_records();
  ASSERT_TRUE(rig.write(test::chunk_id(3), 0, data));
  ASSERT_TRUE(rig.checkpoint());
  int changed = 0;
  for (const auto& [key, value] : index_records()) {
    if (old.at(key) == value) continue;
    ++changed;
    for (const auto& bad : {std::optional<std::string>(), std::optional(value + 'x'), std::optional(old.at(key))}) {
      rig.close();
      put(key, bad);
      EXPECT_EQ(load_index().code(), Errc::corrupt);
      put(key + "left over", value);
      rig.open();
      expect_intact();
      rig.reopen();
      EXPECT_TRUE(starts_from_index());
    }
  }
  EXPECT_EQ(changed, 3);  // one record of each table
}

TEST_F(StoredIndexTest, AnIndexThatWasSkippedOnceIsNotUsedAgain) {
  convert();
  const auto [key, value] = *index_records().begin();
  rig.options.starts_conversions = false;
  put(key, "unreadable");
  rig.reopen();
  put(key, value);
  ASSERT_TRUE(rig.write(test::chunk_id(3), 0, data));
  rig.reopen();
  expect_intact();
}

TEST_F(StoredIndexTest, TheScrubFindsAMapWhoseUnitsAreNotCounted) {
  convert();
  const std::string key = chunk_key(test::chunk_id(1));
  Chunk chunk = *decode_chunk(rig.store->contents().at(key), UINT32_MAX);
  chunk.slot(0).unit = Unit(100);
  put(key, encode_chunk(chunk));
  rig.shard->start_scrub();
  rig.loop.run_until([&] { return !rig.shard->scrub_status().asked; });
  EXPECT_EQ(rig.shard->health().code(), Errc::device_fenced);
  rig.crash();
  rig.open();
  expect_intact();
}

TEST_F(StoredIndexTest, AMissingMapFailsItsReadsAndTheNextStart) {
  convert();
  put(chunk_key(test::chunk_id(7)), std::nullopt);
  EXPECT_EQ(rig.read(test::chunk_id(7)).code(), Errc::corrupt);
  rig.reopen();
  EXPECT_EQ(rig.shard->health().code(), Errc::corrupt);
}

TEST_F(StoredIndexTest, ItMatchesTheMapsWhereverACheckpointOrTheConversionStops) {
  // The conversion takes several writes to remove these.
  for (int i = 0; i < 100; ++i) put(key_prefix(KeySpace::index) + std::string(1000, 'x') + std::to_string(i), "");
  rig.options.starts_conversions = true;
  rig.shard->start_conversions();
  SeededRng rng(3);
  for (uint64_t round = 0; round < 16; ++round) {
    for (int i = 0; i < 200; ++i) {
      const uint64_t number = 1 + rng.below(2 * kClones);
      if (rng.chance(2, 3)) {
        clone(number);
      } else {
        ASSERT_TRUE(rng.chance(1, 8) ? rig.write(test::chunk_id(number), 0, std::span(data).first(kPageBytes))
                                     : rig.remove(test::chunk_id(number)));
      }
    }
    uint64_t writes = 0;
    rig.store->set_fault_hook([&](kv::MemoryStore::Operation operation) {
      return operation == kv::MemoryStore::Operation::write && writes++ == round % 6 ? Errc::io_error : Errc::ok;
    });
    (void)rig.checkpoint();
    rig.store->set_fault_hook({});
    if (rng.chance(1, 2)) continue;
    rig.crash();
    ASSERT_TRUE(load_index().has_value());
    rig.open();
    expect_intact();
  }
  EXPECT_TRUE(starts_from_index());
}

TEST_F(StoredIndexTest, ASplitDividesSharedUnitsBetweenTheGroups) {
  for (uint64_t i = 0; i <= kClones; ++i) ASSERT_TRUE(rig.remove(test::chunk_id(i)));
  for (uint64_t i = 0; i < 16; ++i) {
    Entry entry = test::Rig::simple_entry(EntryKind::chunk_clone, test::chunk_id(i));
    entry.chunk.bytes[0] = kFirstVersionedTag;
    entry.source = entry.chunk;
    entry.chunk.bytes[11] = 1;
    ASSERT_TRUE(rig.write(entry.source, 0, data));
    if (i % 3 == 0) ASSERT_TRUE(rig.run(std::move(entry)));
  }
  convert();
  ASSERT_TRUE(rig.loop.run(&Shard::split, rig.shard.get(),
                           Split{.parent = GroupId(1), .child = GroupId(2), .first_hash = 1U << 31}));
  EXPECT_TRUE(rig.check_space());
  rig.crash();
  EXPECT_TRUE(starts_from_index());
  rig.open();
  EXPECT_TRUE(rig.check_space());
}

}  // namespace
}  // namespace cairn::engine
