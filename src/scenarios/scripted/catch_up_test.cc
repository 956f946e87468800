// How a replica catches up while clients go on, what that copies, and what happens when its disk is full.
#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "base/crc32c.h"
#include "base/units.h"
#include "engine/placement_hash.h"
#include "replica/catch_ups.h"
#include "scenarios/cluster/cluster_test_base.h"
#include "scenarios/cluster/latent_corruption.h"

namespace cairn::scenarios {
namespace {

struct CatchUpTest : ClusterTestBase {
  static constexpr uint32_t kChunkSize = 512 * kKiB;

  explicit CatchUpTest(uint32_t format = control::kFirstFormat)
      : ClusterTestBase({.machines = 4, .data_bytes = 40 * kMiB, .format = format}) {
    make_leader(machine(0));
  }
  ~CatchUpTest() override {
    stop_load = true;
    world.sim.run(world.gateway_loop(), &Scope::join, &background);
  }

  void fill_chunks(uint32_t count) {
    for (uint32_t i = 0; i < count; ++i) ASSERT_TRUE(write(i, 'a', 0, kChunkSize));
  }
  static kv::Batch keys(uint64_t first, uint64_t count, size_t key_bytes, const std::string& value) {
    kv::Batch batch;
    for (uint64_t i = first; i < first + count; ++i)
      batch.mutations.push_back({fmt::format("~{:0{}}", i, key_bytes), value});
    return batch;
  }
  // Memory is short for a moment, so the entries that were kept for absent followers go.
  static void forget_entries(ClusterMachine& one) {
    std::vector<mem::Buf> all;
    while (auto block = one.pool().try_alloc(64 * kKiB, mem::Purpose::internal)) all.push_back(*std::move(block));
  }
  Task<void> keep_memory_short(ClusterMachine* one) {
    while (!stop_load) {
      forget_entries(*one);
      (void)co_await world.gateway_loop().sleep(milliseconds(4));
    }
  }
  Task<void> propose_write(uint32_t number) {
    (void)co_await machine(0).node().client().chunk_write(chunk(number), 0, bytes(machine(0).pool(), 4096, 'b'), {});
  }
  // One write after the other, through the leader, until the test ends.
  Task<void> write_pages(uint32_t chunks) {
    while (!stop_load) {
      const auto offset = static_cast<uint32_t>(world.rng.below(kChunkSize / 4096) * 4096);
      const auto done = co_await machine(0).node().client().chunk_write(
          chunk(static_cast<uint32_t>(world.rng.below(chunks))), offset,
          bytes(machine(0).pool(), 4096, static_cast<char>(++written)), {});
      EXPECT_TRUE(done) << done.error().to_string();
      (void)co_await world.gateway_loop().sleep(load_pause);
    }
  }
  Task<void> write_keys(uint64_t count, size_t key_bytes) {
    while (!stop_load) {
      const auto done = co_await machine(0).node().client().kv_batch(
          kGroup, keys(world.rng.below(count), 16, key_bytes, std::to_string(++written)), mem::Purpose::client, {});
      EXPECT_TRUE(done) << done.error().to_string();
      (void)co_await world.gateway_loop().sleep(load_pause);
    }
  }
  // Until the machine has copied the state. The bytes that it took.
  uint64_t wait_for_copy(ClusterMachine& one, Duration limit) {
    uint64_t copied = 0;
    const auto has_copied = [&] {
      copied = std::max(copied, one.node().groups().copies().done_bytes);
      return copied > 0 && !one.log(kGroup)->must_copy();
    };
    EXPECT_EQ(world.sim.run_until(has_copied, limit), Simulator::Stop::done) << world.describe();
    return copied;
  }
  void expect_equal_replicas() {
    stop_load = true;
    world.sim.run(world.gateway_loop(), &Scope::join, &background);
    ASSERT_TRUE(world.wait_until([&] { return world.replicas_are_level(); }, seconds(60))) << world.describe();
    EXPECT_EQ(world.difference_of_replicas(kGroup), std::nullopt);
  }
  void add_replica_on_fourth_machine() {
    world.add_replica(kGroup, machine(3));
    world.publish_map();
    ASSERT_TRUE(world.wait_until([&] { return machine(3).node().groups().copies().done_bytes > 0; }, seconds(10)));
  }
  static void slow_down(ClusterMachine& one, Duration latency) {
    one.disk().faults().latency_min = one.disk().faults().latency_max = latency;
  }

  bool stop_load = false;
  Duration load_pause = milliseconds(1);
  uint64_t written = 0;
};

TEST_F(CatchUpTest, FollowersOnBusyDisksElectALeader) {
  ASSERT_TRUE(put("key", "1"));
  slow_down(machine(1), milliseconds(250));
  slow_down(machine(2), milliseconds(250));
  machine(0).stop(End::kill);
  world.sim.run_for(seconds(15));
  EXPECT_TRUE(put("key", "2"));
}

TEST_F(CatchUpTest, AnElectionWaitsForVotesThatOutlastItsTimeout) {
  slow_down(machine(1), milliseconds(900));
  slow_down(machine(2), milliseconds(900));
  machine(0).stop(End::kill);
  const auto has_won = [&](size_t number) { return machine(number).log(kGroup)->raft().leads(); };
  EXPECT_TRUE(world.wait_until([&] { return has_won(1) || has_won(2); }, seconds(30))) << world.describe();
}

TEST_F(CatchUpTest, ATransferToABusyDiskTakesOneTerm) {
  world.sim.run_for(seconds(2));
  slow_down(machine(1), milliseconds(700));
  const raft::Raft& target = machine(1).log(kGroup)->raft();
  const raft::Term before = target.term();
  ASSERT_TRUE(machine(0).log(kGroup)->transfer(target.self()));
  ASSERT_TRUE(world.wait_until([&] { return target.leads(); }, seconds(10))) << world.describe();
  EXPECT_EQ(target.term().value, before.value + 1);
}

TEST_F(CatchUpTest, ADemotedLeaderTransfersToTheFirstNodeThatRecovers) {
  const auto demote = [&](size_t number, bool demoted) { machine(number).node().groups().fitness().demoted = demoted; };
  demote(1, true);
  demote(2, true);
  world.sim.run_for(seconds(1));
  demote(0, true);
  world.sim.run_for(seconds(5));
  ASSERT_EQ(world.leader_of(kGroup), &machine(0));
  const Time recovered = machine(0).log(kGroup)->now();
  demote(1, false);
  ASSERT_TRUE(world.wait_until([&] { return world.leader_of(kGroup) == &machine(1); }, seconds(10)));
  EXPECT_GE(machine(0).log(kGroup)->transferred_at().ns, recovered.ns);
}

TEST_F(CatchUpTest, AReturningFollowerCopiesOnlyWhatChanged) {
  fill_chunks(16);
  for (uint64_t i = 0; i < 4; ++i)
    ASSERT_TRUE(
        call(&client::Client::kv_batch, kGroup, keys(i * 100, 100, 10, std::string(2000, 'v')), mem::Purpose::client));
  world.sim.run_for(milliseconds(20));  // the last batch was acknowledged when either follower had it
  machine(2).stop(End::kill);
  for (uint32_t i = 0; i < 15; ++i) ASSERT_TRUE(write(i, 'b', i * 8192));
  ASSERT_TRUE(call(&client::Client::chunk_delete, chunk(15)));
  ASSERT_TRUE(call(&client::Client::chunk_discard, chunk(0), engine::Extent{0, 8192}));
  ASSERT_TRUE(put("~changed", "1"));
  world.sim.run_for(seconds(4));  // until the appends that wait for its connection have timed out
  forget_entries(machine(0));
  machine(2).start();
  EXPECT_LT(wait_for_copy(machine(2), seconds(10)), 100 * kKiB);
  expect_equal_replicas();
}

TEST_F(CatchUpTest, ALeaderThatIsShortOfMemorySendsEntriesFromItsDisk) {
  fill_chunks(1);
  machine(1).stop(End::kill);
  machine(2).stop(End::kill);
  for (uint32_t i = 1; i <= 4; ++i) background.spawn(&CatchUpTest::propose_write, this, i);
  world.sim.run_for(seconds(4));  // until the first appends have timed out
  slow_down(machine(0), milliseconds(5));
  background.spawn(&CatchUpTest::keep_memory_short, this, &machine(0));
  machine(1).start();
  EXPECT_TRUE(write(0, 'c'));
}

TEST_F(CatchUpTest, ALeaderThatCannotReadAnUncommittedEntryResigns) {
  fill_chunks(1);
  machine(1).stop(End::kill);
  machine(2).stop(End::kill);
  background.spawn(&CatchUpTest::propose_write, this, 1U);
  world.sim.run_for(seconds(4));
  forget_entries(machine(0));
  machine(0).disk().faults().read_error_ppm = 1'000'000;
  machine(1).start();
  EXPECT_FALSE(write(2, 'c')) << "the absent replica may have acknowledged the entry";
  machine(2).start();
  EXPECT_TRUE(write(0, 'c'));
  machine(0).disk().faults().read_error_ppm = 0;
  expect_equal_replicas();
}

TEST_F(CatchUpTest, AReturningLeaderCopiesOnlyWhatChanged) {
  fill_chunks(16);
  for (uint32_t i = 0; i < 16; ++i) ASSERT_TRUE(write(i, 'b'));
  machine(0).stop(End::power_loss);
  for (uint32_t i = 0; i < 16; ++i) ASSERT_TRUE(write(i, 'c', 8192));
  forget_entries(machine(1));
  forget_entries(machine(2));
  machine(0).start();
  EXPECT_LT(wait_for_copy(machine(0), seconds(10)), 200 * kKiB);
  expect_equal_replicas();
}

TEST_F(CatchUpTest, EndsUnderRandomWritesOnASlowDisk) {
  for (uint32_t i = 0; i < 64; ++i) ASSERT_TRUE(write(i, 'a'));
  slow_down(machine(3), milliseconds(300));
  load_pause = milliseconds(25);
  background.spawn(&CatchUpTest::write_pages, this, 64U);
  world.sim.run_for(seconds(5));
  add_replica_on_fourth_machine();
  (void)wait_for_copy(machine(3), seconds(200));
  slow_down(machine(3), microseconds(50));
  expect_equal_replicas();
}

TEST_F(CatchUpTest, EndsWhileKeysChangeFasterThanTheyAreScanned) {
  constexpr size_t kKeyBytes = 1500;
  for (uint64_t i = 0; i < 40; ++i)
    ASSERT_TRUE(call(&client::Client::kv_batch, kGroup, keys(i * 100, 100, kKeyBytes, "v"), mem::Purpose::client));
  slow_down(machine(3), milliseconds(40));
  add_replica_on_fourth_machine();
  load_pause = milliseconds(4);
  background.spawn(&CatchUpTest::write_keys, this, uint64_t{4000}, kKeyBytes);
  (void)wait_for_copy(machine(3), seconds(30));
  slow_down(machine(3), microseconds(50));
  expect_equal_replicas();
}

TEST_F(CatchUpTest, KeepsToTheRebuildRateAndFollowsItsChanges) {
  fill_chunks(24);
  world.map.rebuild_rate = kMiB;
  add_replica_on_fourth_machine();
  world.sim.run_for(seconds(4));
  const uint64_t copied = machine(3).node().groups().copies().done_bytes;
  EXPECT_GE(copied, 3 * kMiB);
  EXPECT_LE(copied, 5 * kMiB);
  world.map.rebuild_rate = 0;
  ++world.map.epoch;
  world.publish_map();
  (void)wait_for_copy(machine(3), seconds(1));
  expect_equal_replicas();
}

TEST_F(CatchUpTest, IgnoresTheRebuildRateOnceTheQuorumNeedsTheCopy) {
  world.map.rebuild_rate = 64 * kKiB;
  ++world.map.epoch;
  world.publish_map();
  machine(2).stop(End::kill);
  fill_chunks(12);
  world.sim.run_for(seconds(4));
  forget_entries(machine(0));
  forget_entries(machine(1));
  machine(2).start();
  world.sim.run_for(seconds(5));
  ASSERT_TRUE(machine(2).log(kGroup)->must_copy());
  machine(0).stop(End::kill);
  ASSERT_TRUE(world.wait_until([&] { return !machine(2).log(kGroup)->must_copy(); }, seconds(30))) << world.describe();
  EXPECT_TRUE(put("key", "1"));
}

struct LateSplitTest : CatchUpTest {
  LateSplitTest() : CatchUpTest(control::kScaleFormat) {}
};

TEST_F(LateSplitTest, TheChildKeepsBorrowedEntriesForAWhile) {
  machine(2).stop(End::kill);
  const engine::GroupId child(world.map.group_count());
  ASSERT_TRUE(world.split(kGroup));
  world.publish_map();
  ASSERT_TRUE(world.wait_until([&] { return world.leader_of(child) != nullptr; }, seconds(10))) << world.describe();
  ClusterMachine& first = *world.leader_of(child);
  uint32_t number = 0;
  while (!world.map.range_of(child).contains(engine::chunk_hash(chunk(number)))) ++number;
  // The bytes are from another pool, like those of a connection on another reactor.
  ASSERT_TRUE(world.sim.run(first.loop(), &client::Client::chunk_write, &first.node().client(), chunk(number), 0U,
                            bytes(engine::kUnitBytes, 'a'), within(seconds(10))));
  const auto& log = first.log(child)->raft().log();
  const raft::Index written = log.last();
  world.sim.run_for(seconds(2));
  EXPECT_LT(log.base().value, written.value);
  world.sim.run_for(seconds(15));
  EXPECT_GE(log.base().value, written.value);
}

TEST_F(CatchUpTest, RunsAtFullSpeedWithoutClients) {
  fill_chunks(24);
  world.sim.run_for(seconds(4));
  add_replica_on_fourth_machine();
  (void)wait_for_copy(machine(3), milliseconds(100));
  expect_equal_replicas();
}

TEST_F(CatchUpTest, YieldsToClientsOfTheLeaderAndStillEnds) {
  fill_chunks(24);
  background.spawn(&CatchUpTest::write_pages, this, 1U);
  world.sim.run_for(seconds(4));
  add_replica_on_fourth_machine();
  world.sim.run_for(milliseconds(100));
  EXPECT_TRUE(machine(3).log(kGroup)->must_copy());
  EXPECT_LE(machine(3).node().groups().copies().done_bytes, 8 * kMiB);
  (void)wait_for_copy(machine(3), seconds(1));
  expect_equal_replicas();
}

TEST_F(CatchUpTest, ARepairWaitsForFollowersThatHaveNotAppliedAClone) {
  fill_chunks(1);
  machine(0).stop(End::stop);  // empties its cache
  machine(0).start();
  make_leader(machine(0));
  machine(0).disk().faults().read_error_ppm = 1'000'000;
  ASSERT_TRUE(call(&client::Client::chunk_clone, chunk(0), chunk(1)));
  ASSERT_FALSE(machine(1).shard().stat(chunk(1)) || machine(2).shard().stat(chunk(1)));
  EXPECT_TRUE(world.sim.run(machine(0).loop(), &replica::Group::copy_read, machine(0).node().groups().own(kGroup),
                            chunk(1), 0U, 4096U, CancelToken(), engine::IoClass::client));
  EXPECT_GT(machine(0).disk().stats().read_errors, 0U);
}

// From cluster format 3 on, a copy also records which chunks are half copied.
struct TrackedCatchUpTest : CatchUpTest {
  TrackedCatchUpTest() : CatchUpTest(control::kLatestFormat) {}
};

TEST_F(TrackedCatchUpTest, EndsOnASlowDiskWhileChunksAreCreatedAndUpdated) {
  fill_chunks(1);
  slow_down(machine(3), milliseconds(40));
  load_pause = milliseconds(25);
  background.spawn(&CatchUpTest::write_pages, this, 64U);
  add_replica_on_fourth_machine();
  (void)wait_for_copy(machine(3), seconds(30));
  slow_down(machine(3), microseconds(50));
  expect_equal_replicas();
}

// The third replica misses writes, and the others forget the entries.
struct LongAbsenceTest : CatchUpTest {
  LongAbsenceTest() : CatchUpTest(control::kScaleFormat) {}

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

struct TwoCopiesTest : ClusterTestBase {
  TwoCopiesTest() : ClusterTestBase({.replicas = 1}) {}
};

// As when a replica hangs on its device, and the one that replaces it is on the same reactor.
TEST_F(TwoCopiesTest, OfOneGroupAreTrackedApart) {
  machine(0).stop(End::kill);
  for (const size_t number : {1, 2}) world.add_replica(kGroup, machine(number));
  world.publish_map();
  world.sim.run_for(seconds(1));
  replica::Group* hung = machine(1).node().groups().own(kGroup);
  replica::Group* replacement = machine(2).node().groups().own(kGroup);
  replica::CatchUps copies(machine(1).node().groups(), nullptr, nullptr);
  copies.begin(*hung);
  copies.cancel(hung);
  EXPECT_EQ(copies.status().groups, 0U) << "a cancelled copy keeps no place";
  copies.begin(*replacement);
  copies.cancel(hung);
  EXPECT_EQ(copies.status().groups, 1U);
  copies.cancel(replacement);
  world.sim.run_for(seconds(1));
  world.sim.run(machine(1).loop(), &replica::CatchUps::close, &copies);
}

TEST_F(CatchUpTest, FollowersGetPayloadWithoutACopy) {
  const auto copied = [&] {
    uint64_t sum = 0;
    for (const auto& one : world.machines) sum += one->pool().copied().value();
    return sum;
  };
  const uint64_t before = copied();
  for (const size_t size : {4 * kKiB, 64 * kKiB, kMiB}) ASSERT_TRUE(write(1, 'a', 0, size));
  ASSERT_TRUE(world.wait_until([&] { return world.replicas_are_level(); }, seconds(1)));
  EXPECT_EQ(copied(), before);
}

// The fourth machine has a small disk, and is the third replica.
struct FullFollowerTest : CatchUpTest {
  FullFollowerTest() {
    machine(3).stop(End::stop);
    machine(3).replace_disk(4 * kMiB);
    world.map.devices.back().id = machine(3).device();
    world.add_replica(kGroup, machine(3));
    world.mark_leaving(kGroup, machine(2));
    world.publish_map();
    machine(3).start();
    EXPECT_TRUE(world.wait_until([&] { return world.drop_departed(); }, seconds(10)));
    world.publish_map();
  }
};

TEST_F(FullFollowerTest, RefusesGrowthAndTakesOverwritesAndDeletes) {
  machine(1).stop(End::kill);  // so the full one is needed for a quorum
  uint32_t count = 0;
  Result<void> last;
  while (last && count < 40) last = write(count++, 'a', 0, 256 * kKiB);
  ASSERT_EQ(last.code(), Errc::no_space);
  EXPECT_TRUE(write(0, 'b'));
  for (uint32_t i = 0; i < 4; ++i) EXPECT_TRUE(call(&client::Client::chunk_delete, chunk(i)));
  world.sim.run_for(seconds(1));
  EXPECT_TRUE(write(count, 'a', 0, 256 * kKiB));
}

TEST_F(FullFollowerTest, ThatMissedMoreThanFitsReturnsOnceSomethingIsDeleted) {
  fill_chunks(6);
  machine(3).stop(End::kill);
  world.sim.run_for(seconds(2));
  for (uint32_t i = 6; i < 12; ++i) ASSERT_TRUE(write(i, 'b', 0, kChunkSize));
  for (uint32_t i = 0; i < 6; ++i) ASSERT_TRUE(call(&client::Client::chunk_delete, chunk(i)));
  machine(3).start();
  expect_equal_replicas();
}

}  // namespace
}  // namespace cairn::scenarios
