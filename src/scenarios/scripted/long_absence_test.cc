// What a replica copies after the others have dropped the log entries that it missed.
#include <algorithm>

#include "base/crc32c.h"
#include "engine/placement_hash.h"
#include "scenarios/cluster/latent_corruption.h"
#include "scenarios/scripted/catch_up_test_base.h"

namespace cairn::scenarios {
namespace {

// The third replica misses writes, and the others forget the entries.
struct LongAbsenceTest : CatchUpTest {
  void stop_third() {
    world.sim.run_for(milliseconds(500));
    machine(2).stop(End::kill);
  }
  void restart_others() {
    for (const size_t number : {0, 1}) machine(number).stop(End::stop);
    for (const size_t number : {0, 1}) machine(number).start();
    ASSERT_TRUE(world.wait_for_leaders(seconds(10)));
  }
  // Starts the third replica, and returns the bytes of chunks that it fetches.
  uint64_t fetched_bytes() {
    machine(2).start();
    expect_equal_replicas();
    return machine(2).node().groups().peers()->fetched_bytes().value();
  }
  // All such pages have the same CRC32C.
  mem::BufChain page_with_own_crc(char fill) {
    mem::BufChain page = bytes(4096, fill);
    mem::Buf buf = page.slices().front();
    const Le32 crc(crc32c(buf.bytes().first(4092)));
    std::ranges::copy(std::as_bytes(std::span(&crc, 1)), buf.writable_bytes().begin() + 4092);
    return page;
  }
};

TEST_F(LongAbsenceTest, OnlyChangedPagesMoveAfterTheOthersHaveRestarted) {
  fill_chunks(8);
  stop_third();
  EXPECT_TRUE(stored_change_keys(machine(0)).empty());
  for (uint32_t i = 0; i < 8; ++i) {
    ASSERT_TRUE(write(i, 'b', i * 8192));
    if (i % 4 == 3) restart_others();
  }
  EXPECT_EQ(fetched_bytes(), 8U * 4096);
  world.sim.run_for(seconds(3));
  for (const size_t number : {0, 1}) EXPECT_TRUE(stored_change_keys(machine(number)).empty());
}

TEST_F(LongAbsenceTest, AFollowerTakesCommittedWritesToChunksWhoseMapsAreNotLoaded) {
  fill_chunks(4);
  world.sim.run_for(seconds(3));
  machine(2).stop(End::stop);
  for (uint32_t i = 0; i < 4; ++i) ASSERT_TRUE(write(i, 'b'));
  world.sim.run_for(seconds(4));
  EXPECT_EQ(fetched_bytes(), 0U);
}

TEST_F(LongAbsenceTest, MemoryStaysInTheBudgetAndOnlyChangedPagesMove) {
  fill_chunks(2);
  stop_third();
  ASSERT_TRUE(write(0, 'b'));
  const raft::Index missed = machine(0).log(kGroup)->raft().commit();
  for (uint64_t i = 0; i < 260; ++i) {
    ASSERT_TRUE(call(&client::Client::kv_batch, kGroup, keys(0, 100, 1500, "v"), mem::Purpose::client));
    replica::LogBudget& budget = machine(0).node().groups().peers()->log_budget();
    ASSERT_LE(budget.usage().entries + budget.usage().changes, budget.limit_bytes());
  }
  EXPECT_GT(machine(0).log(kGroup)->changes().base(), missed);
  world.sim.run_for(seconds(4));
  EXPECT_EQ(fetched_bytes(), 4096U);
}

TEST_F(LongAbsenceTest, DigestsFindTheChangedUnitsBehindACorruptRecord) {
  fill_chunks(4);
  ASSERT_TRUE(call(&client::Client::chunk_write, chunk(0), 0U, page_with_own_crc('x')));
  stop_third();
  ASSERT_TRUE(call(&client::Client::chunk_write, chunk(0), 0U, page_with_own_crc('y')));
  restart_others();
  ASSERT_TRUE(write(1, 'b', 5 * kChunkSize, 100));
  ASSERT_TRUE(call(&client::Client::chunk_discard, chunk(2), engine::Extent{0, engine::kUnitBytes}));
  restart_others();
  for (const size_t number : {0, 1}) {
    const std::string key = stored_change_keys(machine(number)).at(0);
    std::string value = machine(number).store().contents().at(key);
    value.back() ^= 1;
    ASSERT_TRUE(machine(number).store().write(std::vector<kv::Mutation>{{key, value}}));
  }
  EXPECT_EQ(fetched_bytes(), 2 * engine::kUnitBytes + 100);
}

TEST_F(LongAbsenceTest, ACloneFetchesOnlyWhatItDoesNotShare) {
  const auto version = [](uint32_t number) {
    control::VersionedChunk id{};
    id.version = number;
    return id.id();
  };
  ASSERT_TRUE(call(&client::Client::chunk_write, version(1), 0U, bytes(kChunkSize, 'a')));
  stop_third();
  ASSERT_TRUE(call(&client::Client::chunk_clone, version(1), version(2)));
  ASSERT_TRUE(call(&client::Client::chunk_write, version(2), 0U, bytes(4096, 'b')));
  restart_others();
  EXPECT_EQ(fetched_bytes(), engine::kUnitBytes);
  EXPECT_EQ(machine(2).shard().stored_bytes(kGroup), kChunkSize + engine::kUnitBytes);
}

TEST_F(LongAbsenceTest, ClonesThatAreWrittenNewestFirstStayShared) {
  const auto version = [](uint32_t number) { return control::VersionedChunk{.family = 1, .version = number}.id(); };
  ASSERT_TRUE(call(&client::Client::chunk_write, version(1), 0U, bytes(kChunkSize, 'a')));
  ASSERT_TRUE(call(&client::Client::chunk_write, version(2), 0U, bytes(kChunkSize, 'z')));
  stop_third();
  for (const uint32_t number : {5U, 4U, 3U}) {
    ASSERT_TRUE(call(&client::Client::chunk_clone, version(1), version(number)));
    ASSERT_TRUE(call(&client::Client::chunk_write, version(number), 0U, bytes(4096, static_cast<char>(number))));
    // These keys end the batch of changes.
    for (uint64_t i = 0; i < 11; ++i)
      ASSERT_TRUE(call(&client::Client::kv_batch, kGroup, keys(i * 100, 100, 10, "v"), mem::Purpose::client));
    world.sim.run_for(seconds(1));
  }
  restart_others();
  EXPECT_LT(fetched_bytes(), 4 * engine::kUnitBytes);
  EXPECT_EQ(machine(2).shard().stored_bytes(kGroup), 2 * kChunkSize + 3 * engine::kUnitBytes);
}

TEST_F(LongAbsenceTest, RangeClonesAreMadeFromTheirLocalSource) {
  const auto version = [](uint32_t number) { return control::VersionedChunk{.family = 1, .version = number}.id(); };
  ASSERT_TRUE(call(&client::Client::chunk_write, version(1), 0U, bytes(kChunkSize, 'z')));
  ASSERT_TRUE(call(&client::Client::chunk_write, version(2), 0U, bytes(kChunkSize, 'a')));
  stop_third();
  for (const uint32_t number : {1U, 3U})
    ASSERT_TRUE(call(&client::Client::chunk_clone_range, version(2), version(number), engine::Extent{0, kChunkSize}));
  restart_others();
  EXPECT_EQ(fetched_bytes(), 0U);
  EXPECT_EQ(machine(2).shard().stored_bytes(kGroup), kChunkSize);
}

TEST_F(LongAbsenceTest, ADiscardIsNotFetchedAsZeroes) {
  fill_chunks(2);
  stop_third();
  ASSERT_TRUE(call(&client::Client::chunk_discard, chunk(0), engine::Extent{4096, kChunkSize - 8192}));
  ASSERT_TRUE(write(1, 'b', 0, kChunkSize));
  restart_others();
  EXPECT_EQ(fetched_bytes(), kChunkSize);
}

TEST_F(LongAbsenceTest, ACloneIsMadeBeforeItsSourceIsDeleted) {
  const auto version = [](uint32_t number) { return control::VersionedChunk{.family = 1, .version = number}.id(); };
  ASSERT_TRUE(call(&client::Client::chunk_write, version(1), 0U, bytes(kChunkSize, 'a')));
  stop_third();
  ASSERT_TRUE(call(&client::Client::chunk_clone, version(1), version(2)));
  ASSERT_TRUE(call(&client::Client::chunk_delete, version(1)));
  restart_others();
  EXPECT_EQ(fetched_bytes(), 0U);
  EXPECT_EQ(machine(2).shard().stored_bytes(kGroup), kChunkSize);
}

TEST_F(LongAbsenceTest, ADeletedVersionRepairsItsCloneFirst) {
  const auto version = [](uint32_t number) { return control::VersionedChunk{.family = 1, .version = number}.id(); };
  ASSERT_TRUE(call(&client::Client::chunk_write, version(1), 0U, bytes(4096, 'a')));
  ASSERT_TRUE(call(&client::Client::chunk_write, version(2), 0U, bytes(4096, 'b')));
  stop_third();
  for (const size_t number : {0, 1})
    corrupt_silently(world, machine(number), machine(number).drives().front(), version(1));
  ASSERT_TRUE(call(&client::Client::chunk_clone, version(1), version(3)));
  ASSERT_TRUE(call(&client::Client::chunk_delete, version(1)));
  restart_others();
  machine(2).start();
  ASSERT_TRUE(world.wait_until([&] { return world.replicas_are_level(); }, seconds(20))) << world.describe();
  EXPECT_FALSE(machine(2).shard().stat(version(1)));
  EXPECT_TRUE(call(&client::Client::chunk_read, version(3), 0U, 4096U));
}

// Only the absent replica has the first page of version 1 intact. The parameter: whether its catch-up is a scan.
struct LastIntactPageTest : LongAbsenceTest, ::testing::WithParamInterface<bool> {
  // A split gives these chunks to the new group.
  static engine::ChunkId version(uint32_t number) {
    control::VersionedChunk id{.family = 1, .version = number};
    while (engine::chunk_hash(id.id()) <= UINT32_MAX / 2) id.number = id.number + 1;
    return id.id();
  }
  void SetUp() override {
    ASSERT_TRUE(call(&client::Client::chunk_write, version(1), 0U, bytes(engine::kUnitBytes, 'a')));
    ASSERT_TRUE(call(&client::Client::chunk_write, version(2), 0U, bytes(engine::kUnitBytes, 'b')));
    world.sim.run_for(seconds(3));
    machine(2).stop(End::stop);
    for (const size_t number : {0, 1})
      corrupt_silently(world, machine(number), machine(number).drives().front(), version(1));
  }
  void expect_page_in(uint32_t number) {
    world.sim.run_for(seconds(4));
    restart_others();
    if (GetParam()) {
      for (const size_t other : {0, 1}) lose_stored_changes(machine(other));
    }
    machine(2).start();
    world.publish_map();
    ASSERT_TRUE(world.wait_until([&] { return world.replicas_are_level(); }, seconds(30))) << world.describe();
    const auto page = call(&client::Client::chunk_read, version(number), 0U, 4096U);
    ASSERT_TRUE(page);
    EXPECT_EQ(*page->slices().front().data(), std::byte{'a'});
  }
};
INSTANTIATE_TEST_SUITE_P(, LastIntactPageTest, ::testing::Bool());

TEST_P(LastIntactPageTest, SurvivesACloneOntoAVersionThatTheReplicaHas) {
  ASSERT_TRUE(call(&client::Client::chunk_delete, version(2)));
  ASSERT_TRUE(call(&client::Client::chunk_clone, version(1), version(2)));
  ASSERT_TRUE(call(&client::Client::chunk_delete, version(1)));
  expect_page_in(2);
}

TEST_P(LastIntactPageTest, SurvivesAnOverwriteOfTheClonesSource) {
  ASSERT_TRUE(call(&client::Client::chunk_clone, version(1), version(3)));
  ASSERT_TRUE(call(&client::Client::chunk_write, version(1), 0U, bytes(engine::kUnitBytes, 'n')));
  expect_page_in(3);
}

TEST_P(LastIntactPageTest, SurvivesAShorterChunkInPlaceOfTheClonesSource) {
  ASSERT_TRUE(call(&client::Client::chunk_clone, version(1), version(3)));
  ASSERT_TRUE(call(&client::Client::chunk_delete, version(1)));
  ASSERT_TRUE(call(&client::Client::chunk_write, version(1), 0U, bytes(4096, 'n')));
  expect_page_in(3);
}

TEST_P(LastIntactPageTest, SurvivesASplit) {
  ASSERT_TRUE(world.split(kGroup));
  world.publish_map();
  expect_page_in(1);
}

TEST_F(LongAbsenceTest, TwoReplicasThatLostTheSameKeyDoNotBlockTheThird) {
  ASSERT_TRUE(put("~lost", "old"));
  stop_third();
  ASSERT_TRUE(put("~missed", "new"));
  restart_others();
  for (const size_t number : {0, 1})
    machine(number).store().corrupt_key(replica::Group::store_prefix(kGroup) + "d~lost");
  machine(2).start();
  ASSERT_TRUE(world.wait_until([&] { return world.replicas_are_level(); }, seconds(20))) << world.describe();
  EXPECT_EQ(call(&client::Client::kv_get, kGroup, std::string("~lost")).value(), "old");
}

}  // namespace
}  // namespace cairn::scenarios
