// Replicas that go back to an earlier state, and groups that lose their quorum for good.
#include <algorithm>
#include <bit>
#include <nlohmann/json.hpp>
#include <set>

#include "admin/routes/checks/repair_report.h"
#include "base/units.h"
#include "file/catalog.h"
#include "node/faults/fault_detector.h"
#include "scenarios/scripted/recovery_test_base.h"

namespace cairn::scenarios {
namespace {

TEST_F(RecoveryTest, ARolledBackReplicaDoesNotVoteUntilItHasCaughtUp) {
  lose_a_write(true);
  EXPECT_EQ(world.leader_of(kGroup), nullptr);
  c.stop(End::kill);
  c.start();
  wait(10);
  EXPECT_EQ(world.leader_of(kGroup), nullptr);
  EXPECT_TRUE(has_alarm(c, "rolled_back"));
  b.start();
  expect_level();
  wait();
  EXPECT_FALSE(has_alarm(c, "rolled_back"));
  b.stop(End::kill);
  EXPECT_EQ(read(1), "n");
}

TEST_F(RecoveryTest, ARolledBackFollowerCatchesUpInAnIdleGroup) {
  make_leader(a);
  const ClusterMachine::Snapshot snapshot = snapshot_of(c);
  ASSERT_TRUE(write(1, 'n'));
  wait();
  c.stop(End::kill);
  c.revert(snapshot);
  c.start();
  expect_level();
  wait();
  EXPECT_FALSE(c.log(kGroup)->raft().abstains());
}

TEST_F(RecoveryTest, ANodeNoticesByItselfThatOnlyItsDiskHasGoneBack) {
  ClusterMachine::Snapshot snapshot = snapshot_of(c);
  ASSERT_TRUE(write(1, 'n'));
  wait();
  world.kill_all();
  snapshot.marks = c.marks().encode();
  c.revert(snapshot);
  c.start();
  wait();
  EXPECT_TRUE(c.log(kGroup)->raft().abstains());
}

TEST_F(RecoveryTest, ARollbackAndALostNodeNeedARecovery) {
  lose_a_write(true);
  EXPECT_EQ(recover(), std::vector{GroupLoss::recent_writes});
  EXPECT_EQ(read(2), "x");
  expect_level();
}

TEST_F(RecoveryTest, CommittedEntriesOutlastAnUnnoticedRollback) {
  lose_a_write(false);
  ASSERT_EQ(read(1), "o");
  expect_b_to_diverge();
  EXPECT_EQ(recover({.keep = b.id()}), std::vector{GroupLoss::other_history});
  EXPECT_EQ(read(1), "n");
}

TEST_F(RecoveryTest, ACopyOfTheStateDoesNotOverwriteCommittedEntries) {
  lose_a_write(false);
  for (uint32_t number = 10; number < 40; ++number) ASSERT_TRUE(write(number, 'z'));
  // Their logs begin after all that B has.
  for (ClusterMachine* one : {&a, &c}) one->stop(End::stop);
  for (ClusterMachine* one : {&a, &c}) one->start();
  wait();
  expect_b_to_diverge();
  EXPECT_EQ(recover({.keep = b.id()}), std::vector{GroupLoss::other_history});
  EXPECT_EQ(read(1), "n");
}

struct FileRollbackTest : RecoveryTest {
  Task<Result<void>> create_file() {
    file::FileClient& files = a.node().files();
    CO_TRY(const file::FileSystem made, co_await file::Catalog(files).create("files", {}, world.rng, {}));
    request = {.file_system = made.id, .operation = file::op::Create{"file"}};
    request.node = (co_await files.call(request, {})).node;
    const file::Reply written = co_await files.write(request, 0, bytes(a.pool(), 64 * kKiB, 'o'), {});
    co_return written.ok() ? Result<void>() : Errc::io_error;
  }
  Id128 chunk_for_write(uint64_t offset) {
    request.operation = file::op::BeginWrite{.write = {.ticket = offset, .offset = offset, .length = 4096}};
    const file::Reply reply =
        world.sim.run(a.loop(), &file::FileClient::call, &a.node().files(), request, within(seconds(10)));
    EXPECT_TRUE(reply.ok());
    return reply.chunk.id;
  }

  file::Request request;
};

TEST_F(FileRollbackTest, AnUnconfirmedRepairNamesItsFileUntilItIsAccepted) {
  ASSERT_TRUE(world.sim.run(a.loop(), &FileRollbackTest::create_file, this));
  const replica::UnconfirmedRepair repair{.chunk = chunk_for_write(8192), .range = {8192, 4096}};
  ASSERT_TRUE(put(repair.key(), ""));
  for (const bool accepts : {false, true}) {
    const auto report = world.sim.run(a.loop(), &admin::report_repairs, &a.node().files(), accepts, CancelToken());
    ASSERT_TRUE(report) << report.error().to_string();
    EXPECT_TRUE(report->dump().contains(R"({"file_system":"files","offset":8192,"path":"/file"})")) << report->dump();
    EXPECT_EQ(get(repair.key()), accepts ? "absent" : "");
  }
}

TEST_F(FileRollbackTest, AnUnnoticedRollbackRepeatsNoChunkId) {
  ASSERT_TRUE(world.sim.run(a.loop(), &FileRollbackTest::create_file, this));
  world.kill_all();
  const std::vector snapshots{a.snapshot(), b.snapshot(), c.snapshot()};
  std::set<Id128> chunks;
  for (int history = 0; history < 2; ++history) {
    if (history > 0) world.kill_all();
    for (size_t number = 0; number < snapshots.size(); ++number) machine(number).revert(snapshots[number]);
    world.start();
    wait(10);
    // A copy of the first chunk, and a new chunk.
    for (const uint64_t offset : {kMiB, 5 * kMiB}) EXPECT_TRUE(chunks.insert(chunk_for_write(offset)).second) << offset;
  }
}

TEST_F(FileRollbackTest, AHandleFromBeforeAnUnnoticedRollbackIsStale) {
  ASSERT_TRUE(world.sim.run(a.loop(), &FileRollbackTest::create_file, this));
  const auto call = [this](file::Node node, const file::Operation& operation) {
    request.node = node;
    request.operation = operation;
    return world.sim.run(a.loop(), &file::FileClient::call, &a.node().files(), request, within(seconds(10)));
  };
  world.kill_all();
  const std::vector snapshots{a.snapshot(), b.snapshot(), c.snapshot()};
  std::vector<file::Node> created;
  for (const char* name : {"forgotten", "new"}) {
    if (!created.empty()) world.kill_all();
    for (size_t number = 0; number < snapshots.size(); ++number) machine(number).revert(snapshots[number]);
    world.start();
    wait(10);
    const file::Reply reply = call({}, file::op::Create{name});
    ASSERT_TRUE(reply.ok());
    EXPECT_LT(reply.node.visible_id(), 100U);
    created.push_back(reply.node);
  }
  EXPECT_EQ(call(created[0], file::op::GetAttributes()).status, file::Status::stale);
  EXPECT_TRUE(call(created[1], file::op::GetAttributes()).ok());
}

struct LastWriteTest : RecoveryTest {
  // Only B sees C go on, by a write to another group. It crashes at the instant at which 'n' is acknowledged.
  LastWriteTest() : RecoveryTest(3, 3, 2) {
    make_leader(b);
    EXPECT_TRUE(put("key", "o"));
    c.stop(End::kill);
    const ClusterMachine::Snapshot snapshot = c.snapshot();
    c.start();
    wait();
    a.stop(End::power_loss);
    ClusterMachine::Snapshot without_marks = a.snapshot();
    without_marks.marks.clear();
    a.revert(without_marks);
    EXPECT_TRUE(call(&client::Client::kv_batch, engine::GroupId(1),
                     kv::Batch{.conditions = {}, .mutations = {{"other", "x"}}}, mem::Purpose::client));
    wait();
    EXPECT_TRUE(put("key", "n"));
    world.kill_all();
    c.revert(snapshot);
    c.start();
    a.start();
    wait(10);
    EXPECT_EQ(get("key"), "o");
  }
  void expect_b_to_keep_it() {
    for (int starts = 0; starts < 2; ++starts) {
      if (b.running()) b.stop(End::power_loss);
      expect_b_to_diverge();
      ASSERT_TRUE(b.log(kGroup)->has_diverged()) << world.describe();
    }
    recover({.keep = b.id()});
    EXPECT_EQ(get("key"), "n");
  }
};

TEST_F(LastWriteTest, IsNotReplacedByAnAppend) { expect_b_to_keep_it(); }

TEST_F(LastWriteTest, CanBeGivenUpWithoutARestart) {
  expect_b_to_diverge();
  recover({.keep = a.id()});
  wait();
  world.drop_departed();
  world.add_replica(kGroup, b);
  world.publish_map();
  wait(10);
  ASSERT_NE(b.log(kGroup), nullptr) << world.describe();
  EXPECT_FALSE(b.log(kGroup)->has_diverged());
  EXPECT_EQ(get("key"), "o");
}

TEST_F(LastWriteTest, IsNotReplacedByACopy) {
  make_leader(a);
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(put("later", "z"));
  // Memory is short for a moment, so the entries that were kept for B go.
  for (ClusterMachine* one : {&a, &c}) {
    std::vector<mem::Buf> all;
    while (auto block = one->pool().try_alloc(64 * kKiB, mem::Purpose::internal)) all.push_back(*std::move(block));
  }
  expect_b_to_keep_it();
}

TEST_F(RecoveryTest, AnUncommittedTailRaisesNoAlarmAfterARollbackThatWasNoticed) {
  make_leader(b);
  const ClusterMachine::Snapshot snapshot = snapshot_of(c);
  ASSERT_TRUE(write(1, 'o'));
  wait();
  ASSERT_TRUE(write(1, 'o'));
  world.isolate(b);
  Pending unacknowledged;
  begin(&unacknowledged, &client::Client::chunk_write, &world.gateway(), chunk(1), 0U, bytes(4096, 'u'),
        within(milliseconds(200)));
  ASSERT_NE(finish(unacknowledged), Errc::ok);
  ASSERT_GT(b.log(kGroup)->raft().log().last(), a.log(kGroup)->raft().log().last());
  b.stop(End::kill);
  world.heal();
  ASSERT_TRUE(write(1, 'n'));
  c.stop(End::kill);
  c.revert(snapshot);
  c.start();
  wait();
  b.start();
  expect_level();
  EXPECT_EQ(read(1), "n");
}

// A leads and has lost its change log, so B must compare all keys. C has everything, and is off.
struct StaleReplicaTest : RecoveryTest {
  StaleReplicaTest() {
    make_leader(a);
    for (const char* key : {"a", "changed", "deleted", "same", "z"}) EXPECT_TRUE(put(key, "old"));
    for (const uint32_t number : {1U, 2U}) EXPECT_TRUE(write(number, 'o', 0, 64 * kKiB));
    wait();
    b.stop(End::stop);
    for (const char* key : {"a", "changed", "z"}) EXPECT_TRUE(put(key, "new"));
    EXPECT_TRUE(call(&client::Client::kv_batch, kGroup,
                     kv::Batch{.conditions = {}, .mutations = {{"deleted", std::nullopt}}}, mem::Purpose::client));
    for (const uint32_t offset : {0U, 1U << 20}) EXPECT_TRUE(write(2, 'n', offset, 512 * kKiB));
    wait();
    for (ClusterMachine* one : {&c, &a}) one->stop(End::stop);
    for (ClusterMachine* one : {&c, &a}) lose_stored_changes(*one);
    a.start();
  }
  static std::string stored(const std::string& key) { return replica::Group::store_prefix(kGroup) + 'd' + key; }
  static void undo_corruption(ClusterMachine& machine, const std::string& key) {
    ASSERT_TRUE(
        machine.store().write(std::vector<kv::Mutation>{{stored(key), machine.store().contents().at(stored(key))}}));
  }
  void block_b() {
    for (const char* key : {"changed", "same"}) a.store().corrupt_key(stored(key));
    b.start();
    wait(20);
    ASSERT_TRUE(has_alarm(b, "catch_up_blocked")) << world.describe();
    EXPECT_NE(get("changed"), "old");
  }
  // Until B has a part of chunk 2.
  void interrupt_copy() {
    c.start();  // The rate applies only while the quorum does not need B.
    wait();
    make_leader(a);
    world.map.rebuild_rate = 256 * kKiB;
    ++world.map.epoch;
    world.publish_map();
    b.start();
    const auto is_half_copied = [this] {
      const auto stat = b.shard().stat(chunk(2));
      return stat && stat->size > 64 * kKiB;
    };
    ASSERT_EQ(world.sim.run_until(is_half_copied, seconds(30)), Simulator::Stop::done);
    a.stop(End::power_loss);
    c.stop(End::power_loss);
    const uint64_t units = world.sim.run(b.loop(), &engine::Shard::mapped_units, &b.shard(), chunk(2));
    ASSERT_LT(std::popcount(units) * engine::kUnitBytes, 2 * 512 * kKiB);
  }
  void expect_recovery_from_b() {
    EXPECT_EQ(recover(), std::vector{GroupLoss::partial_copy});
    EXPECT_NE(world.map.groups[0].lost_chunks, 0U);
    EXPECT_EQ(read(1), "o");
    EXPECT_EQ(read(2), "not_found");
    EXPECT_EQ(get("same"), "old");
    ASSERT_TRUE(write(3, 'n'));
    b.stop(End::power_loss);
    world.add_replica(kGroup, a);
    world.publish_map();
    world.start();
    expect_level();
    EXPECT_EQ(read(3), "n");
  }
};

TEST_F(StaleReplicaTest, CatchesUpPastItsOwnCorruptKeysAndNeverServesThem) {
  for (const char* key : {"changed", "deleted"}) b.store().corrupt_key(stored(key));
  b.start();
  wait(10);
  ASSERT_TRUE(put("more", "new")) << world.describe();
  b.stop(End::stop);
  undo_corruption(b, "deleted");
  b.start();
  const auto value = world.sim.run(b.loop(), &replica::Group::copy_key, b.node().groups().own(kGroup),
                                   std::string("deleted"), CancelToken());
  EXPECT_EQ(value.code(), Errc::corrupt);
  make_leader(b);
  EXPECT_EQ(get("deleted"), "absent");
  EXPECT_EQ(get("changed"), "new");
  c.start();
  expect_level();
}

TEST_F(StaleReplicaTest, GetsTheLeadersCorruptKeysFromAReplicaThatReturns) {
  block_b();
  c.start();
  wait(20);
  EXPECT_FALSE(has_alarm(b, "catch_up_blocked"));
  EXPECT_EQ(b.store().contents().at(stored("changed")), "new");
}

TEST_F(StaleReplicaTest, KeepsItsValuesOfTheLeadersCorruptKeysAfterARecovery) {
  block_b();
  EXPECT_EQ(recover(), std::vector{GroupLoss::unreadable_keys});
  wait(10);
  EXPECT_FALSE(has_alarm(b, "catch_up_blocked"));
  for (const char* key : {"a", "z"}) EXPECT_EQ(get(key), "new");
  for (const char* key : {"changed", "same"}) EXPECT_EQ(get(key), "old");
  EXPECT_EQ(get("deleted"), "absent");
  EXPECT_EQ(read(2), "n");
  EXPECT_TRUE(world.drop_departed());
  world.publish_map();
  for (const char* key : {"changed", "same"}) undo_corruption(a, key);
  expect_level();
}

TEST_F(StaleReplicaTest, ALastReplicaWithCorruptKeysCanBeCopiedAfterARecovery) {
  EXPECT_EQ(recover(), std::vector{GroupLoss::recent_writes});
  ASSERT_TRUE(put("only here", "new"));
  a.store().corrupt_key(stored("only here"));
  for (ClusterMachine* one : {&b, &c}) world.add_replica(kGroup, *one);
  world.publish_map();
  world.start();
  wait(20);
  EXPECT_EQ(recover(), std::vector{GroupLoss::unreadable_keys});
  wait(10);
  EXPECT_EQ(get("only here"), "absent");
  EXPECT_EQ(get("z"), "new");
}

TEST_F(StaleReplicaTest, IsTheLastResortInTheMiddleOfItsCopy) {
  interrupt_copy();
  expect_recovery_from_b();
}

TEST_F(StaleReplicaTest, KnowsItsHalfCopiedChunksAfterACrash) {
  interrupt_copy();
  b.stop(End::power_loss);
  b.start();
  expect_recovery_from_b();
}

TEST_F(StaleReplicaTest, KeepsTheChunksThatItHasFinished) {
  interrupt_copy();
  a.start();
  b.stop(End::kill);
  block_b();
  a.stop(End::kill);
  EXPECT_EQ(recover(), std::vector{GroupLoss::partial_copy});
  EXPECT_EQ(read(2, 1 << 20), "n");
}

TEST_F(StaleReplicaTest, GetsTheTermsAndTheIndexesOfTheGroupWithItsCopy) {
  c.start();
  ASSERT_TRUE(put("missed", "1"));
  const raft::Index missed = leader().log(kGroup)->raft().commit();
  const raft::Term term = leader().log(kGroup)->raft().term();
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(put("later", "1"));
  b.start();
  expect_level();
  EXPECT_TRUE(b.log(kGroup)->state().terms.excludes(missed, term - 1));
  make_leader(b);
  ASSERT_TRUE(put("last", "1"));
  EXPECT_EQ(call(&client::SrpcClient::group_status, kGroup)->last_index, b.log(kGroup)->raft().log().last().value);
}

TEST_F(RecoveryTest, ADivergedReplicaCanBeGivenUp) {
  lose_a_write(false);
  expect_b_to_diverge();
  EXPECT_EQ(recover({.keep = a.id()}), std::vector{GroupLoss::other_history});
  wait();
  world.drop_departed();
  world.add_replica(kGroup, b);
  world.publish_map();
  expect_level();
  EXPECT_EQ(read(1), "o");
  wait();
  EXPECT_FALSE(has_alarm(b, "replica_diverged"));
}

TEST_F(RecoveryTest, AGroupThatCanElectIsLeftAlone) {
  leader().stop(End::kill);
  while (world.leader_of(kGroup) == nullptr) {
    ASSERT_TRUE(recover_groups(world)->groups.empty());
    world.sim.run_for(milliseconds(20));
  }
}

TEST_F(RecoveryTest, DroppedReplicasThatReturnTogetherElectNobody) {
  ASSERT_TRUE(write(1, 'o'));
  expect_level();
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  EXPECT_EQ(recover(), std::vector{GroupLoss::recent_writes});
  EXPECT_EQ(read(1), "o");
  world.start();
  EXPECT_FALSE(
      world.wait_until([this] { return b.leads(kGroup) || c.leads(kGroup) || !a.leads(kGroup); }, seconds(10)));
}

TEST_F(RecoveryTest, DroppedReplicasWithALeaderDoNotDisturbTheSurvivor) {
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  recover();
  ASSERT_TRUE(write(1, 'n'));
  world.isolate(a);
  world.start();
  wait(10);
  world.heal();
  EXPECT_FALSE(world.wait_until([this] { return !a.leads(kGroup); }, seconds(10)));
  EXPECT_FALSE(b.leads(kGroup) || c.leads(kGroup));
  EXPECT_EQ(read(1), "n");
}

TEST_F(RecoveryTest, ARecoveryGoesOnAfterACrashAtAnyStep) {
  ASSERT_TRUE(write(1, 'o'));
  expect_level();
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  wait();
  ASSERT_TRUE(recover_groups(world));
  for (int delay_us = 0; delay_us < 1000; delay_us += 50) {
    (void)world.sim.run_until([this] { return a.log(kGroup)->raft().role() == raft::Role::leader; }, seconds(5));
    world.sim.run_for(microseconds(delay_us));
    a.stop(End::power_loss);
    a.start();
  }
  EXPECT_EQ(read(1), "o");
}

TEST_F(RecoveryTest, ASurvivorMakesUpForTheSplitsThatItHasMissed) {
  for (uint32_t number = 0; number < 32; ++number) ASSERT_TRUE(write(number, 'o'));
  expect_level();
  a.stop(End::stop);
  for (const uint32_t group : {0U, 0U, 1U}) {
    wait();
    ASSERT_TRUE(world.split(engine::GroupId(group)));
    world.publish_map();
  }
  wait();
  world.kill_all();
  a.start();
  EXPECT_EQ(recover(), std::vector(4, GroupLoss::recent_writes));
  for (uint32_t number = 0; number < 32; ++number) EXPECT_EQ(read(number), "o") << number;
}

TEST_F(RecoveryTest, ASurvivorInTheMiddleOfACopyMakesUpForASplit) {
  for (uint32_t number = 0; number < 32; ++number) ASSERT_TRUE(write(number, 'o'));
  expect_level();
  a.stop(End::stop);
  wait();
  ASSERT_TRUE(world.split(kGroup));
  world.publish_map();
  wait();
  for (ClusterMachine* one : {&b, &c}) one->stop(End::stop);
  world.start();
  ASSERT_TRUE(world.wait_until([this] { return a.log(kGroup)->state().copying; }, seconds(30)));
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  EXPECT_EQ(recover(), std::vector(2, GroupLoss::partial_copy));
  for (uint32_t number = 0; number < 32; ++number) EXPECT_EQ(read(number), "o") << number;
}

struct FiveReplicaRecoveryTest : RecoveryTest {
  FiveReplicaRecoveryTest() : RecoveryTest(5, 5) {}
};

TEST_F(FiveReplicaRecoveryTest, TheMostAdvancedReplicaRestartsTheGroup) {
  make_leader(b);
  a.stop(End::kill);
  ASSERT_TRUE(write(1, 'n'));
  world.prefer(kGroup, a);
  world.kill_all();
  for (ClusterMachine* one : {&a, &b}) one->start();
  recover();
  EXPECT_EQ(read(1), "n");
  EXPECT_EQ(world.map.groups[0].members.size(), 2U);
  expect_level();
}

struct TwoReplicaRecoveryTest : RecoveryTest {
  TwoReplicaRecoveryTest() : RecoveryTest(3, 2) {}
};

TEST_F(TwoReplicaRecoveryTest, ALostDeviceCostsNoWrite) {
  ASSERT_TRUE(write(1, 'n'));
  a.stop(End::kill);
  a.start(ClusterMachine::Disk::missing);
  EXPECT_EQ(recover(), std::vector{GroupLoss::none});
  EXPECT_EQ(read(1), "n");
}

struct OneReplicaRecoveryTest : RecoveryTest {
  OneReplicaRecoveryTest() : RecoveryTest(3, 1, 2) {}
};

TEST_F(OneReplicaRecoveryTest, AGroupWithoutAReplicaBeginsEmptyAndCanGrow) {
  const engine::GroupId group(1);
  uint32_t number = 0;
  while (world.map.group_of_chunk(chunk(number)) != group) ++number;
  ASSERT_TRUE(write(number, 'o'));
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  EXPECT_EQ(recover(), std::vector{GroupLoss::everything});
  EXPECT_NE(world.map.groups[1].lost_chunks, 0U);
  EXPECT_EQ(read(number), "not_found");
  ASSERT_TRUE(write(number, 'n'));
  a.stop(End::power_loss);
  world.add_replica(group, b);
  world.publish_map();
  world.start();
  expect_level();
  EXPECT_EQ(world.difference_of_replicas(group), std::nullopt);
  EXPECT_EQ(read(number), "n");
}

TEST_F(OneReplicaRecoveryTest, TheSystemGroupNeverBeginsEmpty) {
  a.stop(End::kill);
  EXPECT_EQ(recover_groups(world).code(), Errc::condition_failed);
}

TEST_F(OneReplicaRecoveryTest, TheSecondOfThreeReplicasVotesOnlyWithTheThird) {
  world.map.replicas = 3;
  world.add_replica(kGroup, b);
  world.publish_map();
  expect_level();
  wait();
  b.stop(End::kill);
  wait();
  EXPECT_TRUE(put("k", "v"));
  b.start();
  world.add_replica(kGroup, c);
  world.publish_map();
  EXPECT_TRUE(world.wait_until([this] { return world.has_members_of_map(kGroup); }, seconds(30)));
}

TEST_F(RecoveryTest, ANodeInMaintenanceLeadsWhileTheLinkBetweenTheOthersIsCut) {
  make_leader(b);
  ASSERT_TRUE(write(1, 'x'));
  std::ranges::find(world.map.nodes, a.id(), &control::NodeEntry::id)->maintenance_until_unix_s = 1;
  ++world.map.epoch;
  world.publish_map();
  for (ClusterMachine* one : {&a, &b, &c}) one->node().faults().start();
  wait();
  EXPECT_TRUE(a.node().faults().is_demoted());
  world.net.cut(b.address(), c.address());
  wait(20);
  EXPECT_EQ(world.leader_of(kGroup), &a);
  EXPECT_FALSE(a.node().faults().is_demoted()) << "it must become the volume manager and the controller";
}

struct OnlyReplicaRollbackTest : RecoveryTest {
  OnlyReplicaRollbackTest() : RecoveryTest(3, 0) {}
};

TEST_F(OnlyReplicaRollbackTest, TheGroupCanGrowRightAfterTheRecovery) {
  ASSERT_TRUE(put("key", "o"));
  wait();
  replica::GroupHost& host = a.node().groups();
  host.distrust(a.device(), world.map.epoch);
  ASSERT_FALSE(host.has_caught_up(a.device()));
  control::GroupEntry& entry = world.map.groups[kGroup.value];
  entry.epoch = entry.recovered = ++world.map.epoch;
  world.publish_map();
  world.add_replica(kGroup, b);
  world.publish_map();
  ASSERT_TRUE(world.wait_for_leaders(seconds(10))) << world.describe();
  EXPECT_EQ(get("key"), "o");
  EXPECT_TRUE(host.has_caught_up(a.device()));
}

}  // namespace
}  // namespace cairn::scenarios
