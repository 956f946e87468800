// How a replica catches up while clients go on, what that copies, and what happens when its disk is full.
#include "engine/placement_hash.h"
#include "scenarios/scripted/catch_up_test_base.h"

namespace cairn::scenarios {
namespace {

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

TEST_F(CatchUpTest, ALeaderWhoseDiskLagsHandsOverOnlyToOneThatIsNotOverloaded) {
  slow_down(machine(0), milliseconds(400));
  slow_down(machine(1), milliseconds(80));
  slow_down(machine(2), milliseconds(80));
  for (int i = 0; i < 8; ++i) {
    background.spawn(&CatchUpTest::write_pages, this, 8U);
    world.sim.run_for(milliseconds(50));
  }
  world.sim.run_for(seconds(2));
  const raft::Term term = machine(0).log(kGroup)->raft().term();
  world.sim.run_for(seconds(10));
  EXPECT_EQ(machine(0).log(kGroup)->raft().term(), term);
  EXPECT_TRUE(machine(0).leads(kGroup));
  slow_down(machine(2), microseconds(50));
  EXPECT_TRUE(world.wait_until([&] { return machine(2).leads(kGroup); }, seconds(20))) << world.describe();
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

TEST_F(CatchUpTest, TheChildOfALateSplitKeepsBorrowedEntriesForAWhile) {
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

// A copy also records which chunks are half copied.
TEST_F(CatchUpTest, EndsOnASlowDiskWhileChunksAreCreatedAndUpdated) {
  fill_chunks(1);
  slow_down(machine(3), milliseconds(40));
  load_pause = milliseconds(25);
  background.spawn(&CatchUpTest::write_pages, this, 64U);
  add_replica_on_fourth_machine();
  (void)wait_for_copy(machine(3), seconds(30));
  slow_down(machine(3), microseconds(50));
  expect_equal_replicas();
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
