// block::LeasedClient on a node that leads its group, and on one that doesn't.
#include "block/leased_client.h"

#include <array>
#include <vector>

#include "block/cluster/cluster_records.h"
#include "client/srpc_client_call.h"
#include "control/placement.h"
#include "replica/write_check.h"
#include "scenarios/cluster/cluster_test_base.h"
#include "srpc/leased_client.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

class LeasedCalls : public ClusterTestBase {
 protected:
  explicit LeasedCalls(const ClusterWorld::Shape& shape = {}) : ClusterTestBase(shape) {}
  void TearDown() override {
    world.heal();
    world.sim.run(home->loop(), &block::LeasedClient::close, &*client);
    client.reset();
  }
  void open_on(ClusterMachine& machine) {
    home = &machine;
    node::StorageNode& node = machine.node();
    client.emplace(node.client(),
                   client::SrpcClient::Context{machine.loop(), machine.registry(), machine.pool(), node.connectors(),
                                               Id128{}, &node.groups()},
                   world.map, nullptr, [this](Id128) { ++unknown_outcomes; });
    rename();
  }
  void rename() {
    lease = {.name = srpc::leased_client(world.rng), .earlier_until = lease.until};
    renew();
  }
  void renew() {
    lease.until = world.sim.now() + block::kGatewayLease;
    for (const auto& one : world.machines) one->node().server().serve_until(lease.name, lease.until);
    client->set_lease(lease);
  }
  void begin_write(Pending* pending, char fill) {
    begin(pending, &client::Client::chunk_write, &*client, chunk(1), 0U, bytes(home->pool(), 4096, fill),
          client::CallContext{});
  }

  ClusterMachine* home = nullptr;
  std::optional<block::LeasedClient> client;
  block::DataLease lease;
  int unknown_outcomes = 0;
};

class LeasedLists : public LeasedCalls {
 protected:
  LeasedLists() : LeasedCalls({.format = upgrade::kLatestFormat}) {}
};

TEST_F(LeasedLists, TheCallerLearnsOfTheSplitWhoseChunksAreOmitted) {
  make_leader(machine(0));
  open_on(machine(2));
  ASSERT_TRUE(world.split(kGroup));
  for (const uint32_t number : {0U, 1U}) machine(number).give_map(world.map);
  client->set_map(world.map);
  ASSERT_LT(client->group_count(), world.map.group_count());
  Pending listing;
  begin(&listing, &client::Client::chunk_list, &*client, kGroup, engine::ChunkId(), size_t{10}, client::CallContext{});
  ASSERT_EQ(finish(listing), Errc::ok);
  EXPECT_EQ(client->group_count(), world.map.group_count());
}

TEST_F(LeasedCalls, OwnGroupIsNeitherWrittenNorReadWithoutALease) {
  open_on(leader());
  Pending first;
  begin_write(&first, 'a');
  ASSERT_EQ(finish(first), Errc::ok);
  world.sim.run_for(block::kGatewayLease);
  Pending second;
  Pending reading;
  begin_write(&second, 'b');
  begin(&reading, &client::Client::chunk_read, &*client, chunk(1), 0U, 1U, client::CallContext{});
  world.sim.run_for(seconds(5));
  EXPECT_EQ(read(1), "a");
  EXPECT_FALSE(second.result || reading.result);
  renew();
  EXPECT_EQ(finish(second), Errc::ok);
  EXPECT_EQ(finish(reading), Errc::ok);
  EXPECT_EQ(read(1), "b");
  EXPECT_EQ(unknown_outcomes, 0);
}

TEST_F(LeasedCalls, ReadThatTheLeaderRefusesDoesNotStayAtAnUnreachableFollower) {
  make_leader(machine(0));
  open_on(follower(2));
  Pending first;
  begin_write(&first, 'a');
  ASSERT_EQ(finish(first), Errc::ok);
  // The renewal reaches all but the leader.
  lease.until = world.sim.now() + seconds(20);
  for (ClusterMachine* one : {&follower(1), home}) one->node().server().serve_until(lease.name, lease.until);
  client->set_lease(lease);
  world.sim.run_for(block::kGatewayLease);
  Pending reading;
  begin(&reading, &client::Client::chunk_read, &*client, chunk(1), 0U, 1U, client::CallContext{});
  world.sim.run_for(milliseconds(300));
  world.net.cut(home->address(), follower(1).address());
  world.sim.run_for(milliseconds(300));
  EXPECT_EQ(reading.result, std::nullopt) << world.describe();
  leader().node().server().serve_until(lease.name, lease.until);
  EXPECT_EQ(finish(reading), Errc::ok);
}

TEST_F(LeasedCalls, WriteOfUnknownOutcomeIsAnsweredOnlyAfterItsLease) {
  open_on(follower());
  Pending first;
  begin_write(&first, 'a');
  ASSERT_EQ(finish(first), Errc::ok);
  world.isolate(*home);
  Pending second;
  begin(&second, &client::Client::chunk_write, &*client, chunk(1), 0U, bytes(home->pool(), 4096, 'b'),
        within(milliseconds(300)));
  ASSERT_TRUE(world.wait_until([this] { return unknown_outcomes > 0; }, seconds(1)));
  rename();
  EXPECT_EQ(finish(second), Errc::timed_out);
  EXPECT_GE(second.ended, lease.earlier_until);
  // The request has waited in the network all the time.
  ASSERT_TRUE(write(1, 'c'));
  world.heal();
  world.sim.run_for(seconds(5));
  EXPECT_EQ(read(1), "c");
}

TEST_F(LeasedCalls, WriteThatALapseCutsOffIsRepeatedUnderTheNextName) {
  open_on(follower());
  world.sim.run_for(milliseconds(100));
  world.isolate(*home);
  Pending pending;
  begin_write(&pending, 'a');
  ASSERT_TRUE(world.wait_until([this] { return unknown_outcomes > 0; }, seconds(5)));
  world.heal();
  rename();
  EXPECT_EQ(finish(pending), Errc::ok);
  EXPECT_EQ(read(1), "a");
}

TEST_F(LeasedCalls, StuckWriteOfAHostThatHasGoneIsNotRepeated) {
  open_on(follower());
  Pending first;
  begin_write(&first, 'a');
  ASSERT_EQ(finish(first), Errc::ok);
  world.isolate(*home);
  CancelSource host;
  Pending stuck;
  begin(&stuck, &client::Client::chunk_write, &*client, chunk(1), 0U, bytes(home->pool(), 4096, 'b'),
        client::CallContext{.abandoned = host});
  world.sim.run_for(seconds(1));
  host.cancel();
  EXPECT_TRUE(world.wait_until([this] { return unknown_outcomes > 0; }, milliseconds(100)));
  rename();
  world.sim.run_for(block::kGatewayLease - seconds(1));
  EXPECT_TRUE(write(1, 'c'));
  world.heal();
  renew();
  EXPECT_EQ(finish(stuck), Errc::timed_out);
  EXPECT_EQ(read(1), "c");
}

TEST_F(LeasedCalls, StepOfAnOverdueRequestIsLeftToItsHost) {
  open_on(leader());
  ASSERT_TRUE(write(1, 'a'));
  Pending late;
  begin(&late, &client::Client::chunk_write, &*client, chunk(1), 0U, bytes(home->pool(), 4096, 'b'),
        client::CallContext{.retry_until = home->loop().now()});
  EXPECT_EQ(finish(late), Errc::busy);
  EXPECT_EQ(read(1), "a");
}

TEST_F(LeasedCalls, WriteThatWaitsDuringARecoveryIsLeftToItsHost) {
  open_on(leader());
  ASSERT_TRUE(write(1, 'a'));
  world.sim.run_for(block::kGatewayLease);
  Pending waiting;
  begin_write(&waiting, 'b');
  world.sim.run_for(milliseconds(100));
  control::ClusterMap next = client->map();
  ++next.epoch;
  for (control::GroupEntry& group : next.groups) group.lost_writes = next.epoch;
  client->set_map(next);
  renew();
  EXPECT_EQ(finish(waiting), Errc::busy);
  EXPECT_EQ(read(1), "a");
}

TEST_F(LeasedCalls, WriteOfAClientWithoutALeaseAlsoEndsAtARecovery) {
  open_on(leader());
  ASSERT_TRUE(write(1, 'a'));
  const engine::ChunkId versioned{.bytes = {control::VersionedChunk::kTag, 1}};
  // The leader refuses the write while it waits for the second of these to be repeated.
  for (const bool is_first : {true, false}) {
    const replica::LateWrites::Write other{
        .client = srpc::leased_client(world.rng), .chunk = versioned, .length = 4096};
    EXPECT_EQ(home->node().groups().late_writes().admit(other, home->loop().now()).has_value(), is_first);
  }
  Pending waiting;
  begin(&waiting, &client::Client::chunk_write, &world.gateway(), versioned, 0U, bytes(4096, 'b'), within(seconds(10)));
  world.sim.run_for(milliseconds(50));
  control::ClusterMap next = world.gateway().map();
  ++next.epoch;
  for (control::GroupEntry& group : next.groups) group.lost_writes = next.epoch;
  world.gateway().set_map(next);
  EXPECT_EQ(finish(waiting), Errc::busy);
  EXPECT_FALSE(home->shard().stat(versioned).has_value());
}

// A write has waited beyond its timeout behind two large ones, which a saturated disk keeps in its queue.
class OverloadedCalls : public LeasedCalls {
 protected:
  static constexpr engine::ChunkId kVolumeChunk{.bytes = {control::VersionedChunk::kTag, 1}};

  OverloadedCalls() : LeasedCalls({.replicas = 0}) {
    open_on(machine(0));
    home->disk().faults().saturated = home->disk().faults().writes_hang = true;
    for (uint32_t i = 0; i < backlog.size(); ++i) {
      begin(&backlog[i], &client::Client::chunk_write, &home->node().client(), chunk(2 + i), 0U,
            bytes(home->pool(), 1 << 20, 'x'), client::CallContext{});
    }
    keep_lease_for(milliseconds(500));
    begin(&waiting, &client::Client::chunk_write, &*client, kVolumeChunk, 0U,
          bytes(home->pool(), engine::kUnitBytes, 'a'), client::CallContext{.abandoned = host});
    keep_lease_for(seconds(26));
    EXPECT_EQ(waiting.result, std::nullopt);
  }
  void keep_lease_for(Duration time) {
    for (const Time end = world.sim.now() + time; world.sim.now() < end; renew()) world.sim.run_for(milliseconds(500));
  }
  // The write is refused once more before that.
  Errc end_overload() {
    keep_lease_for(milliseconds(2500));
    home->clear_disk_faults();
    for (const Pending& one : backlog) EXPECT_EQ(finish(one), Errc::ok);
    if (unknown_outcomes > 0) rename();
    return finish(waiting);
  }
  bool is_written() { return home->shard().stat(kVolumeChunk).has_value(); }

  CancelSource host;
  std::array<Pending, 2> backlog{};
  Pending waiting{};
};

TEST_F(OverloadedCalls, WriteWaitsWithoutCostingTheGatewayItsName) {
  EXPECT_EQ(end_overload(), Errc::ok);
  EXPECT_EQ(unknown_outcomes, 0);
  EXPECT_TRUE(is_written());
}

TEST_F(OverloadedCalls, OverdueWriteDoesNotFollowAChangeOfItsGroup) {
  control::ClusterMap next = world.map;
  ++next.epoch;
  for (control::GroupEntry& group : next.groups) group.epoch = next.epoch;
  client->set_map(next);
  EXPECT_EQ(end_overload(), Errc::busy);
  EXPECT_FALSE(is_written());
}

TEST_F(OverloadedCalls, ReadOutlastsALapseOfTheLeaseBeyondItsTimeout) {
  ASSERT_EQ(end_overload(), Errc::ok);
  renew();
  std::vector<mem::Buf> taken;
  while (auto page = home->pool().try_alloc(mem::kPage, mem::Purpose::request)) taken.push_back(*std::move(page));
  Pending reading;
  begin(&reading, &client::Client::chunk_read, &*client, chunk(2), 0U, 1U << 20,
        client::CallContext{.deadline = home->loop().now() + seconds(6), .overload_deadline = Time::never()});
  world.sim.run_for(seconds(5));
  taken.clear();
  world.sim.run_for(seconds(2));
  EXPECT_EQ(reading.result, std::nullopt);
  renew();
  EXPECT_EQ(finish(reading), Errc::ok);
}

TEST_F(OverloadedCalls, WriteEndsWithItsHost) {
  host.cancel();
  EXPECT_NE(end_overload(), Errc::ok);
  EXPECT_FALSE(is_written());
}

TEST_F(OverloadedCalls, OverdueWriteDoesNotFollowThatOfAnotherGateway) {
  const replica::LateWrites::Write other{
      .client = srpc::leased_client(world.rng), .chunk = kVolumeChunk, .length = 4096};
  replica::LateWrites& late_writes = home->node().groups().late_writes();
  EXPECT_FALSE(late_writes.admit(other, home->loop().now()));
  EXPECT_TRUE(late_writes.admit(other, home->loop().now()));
  EXPECT_EQ(end_overload(), Errc::busy);
  EXPECT_FALSE(is_written());
}

class CheckedCalls : public OverloadedCalls {
 protected:
  static constexpr uint32_t kStepOffset = 1 << 20;

  Errc run_overdue_step() {
    begin(&second, &client::Client::chunk_write, &*client, kVolumeChunk, kStepOffset, bytes(home->pool(), 4096, 'b'),
          client::CallContext{.retry_until = home->loop().now()});
    EXPECT_EQ(end_overload(), Errc::ok);
    return finish(second);
  }

  Pending second{};
};

TEST_F(CheckedCalls, WriteOutlastsASlowRefusal) {
  // Each write waits for the other's latch before it waits for the disk.
  begin(&second, &client::Client::chunk_update, &*client, kVolumeChunk, 0U,
        bytes(home->pool(), engine::kUnitBytes, 'b'), client::CallContext{});
  keep_lease_for(seconds(11));
  home->clear_disk_faults();
  EXPECT_EQ(finish(waiting), Errc::ok);
  EXPECT_EQ(finish(second), Errc::ok);
  for (const Pending& one : backlog) (void)finish(one);
  EXPECT_EQ(unknown_outcomes, 0);
}

TEST_F(CheckedCalls, WritesBeyondTheSendWindowWaitInTheGateway) {
  std::array<Pending, 40> writes{};
  for (uint32_t i = 0; i < writes.size(); ++i) {
    begin(&writes[i], &client::Client::chunk_write, &*client, kVolumeChunk, kStepOffset + i * engine::kUnitBytes,
          bytes(home->pool(), 4096, 'b'), client::CallContext{.retry_until = home->loop().now() + seconds(1)});
  }
  keep_lease_for(milliseconds(500));
  const auto has_arrived = [&](uint32_t i) {
    const replica::LateWrites::Write other{.client = srpc::leased_client(world.rng),
                                           .chunk = kVolumeChunk,
                                           .offset = kStepOffset + i * engine::kUnitBytes,
                                           .length = 4096};
    return !home->node().groups().late_writes().vouch_for(other, seconds(2), home->loop().now());
  };
  EXPECT_TRUE(has_arrived(0));
  EXPECT_FALSE(has_arrived(39));
  EXPECT_EQ(end_overload(), Errc::ok);
  for (const Pending& one : writes) EXPECT_EQ(finish(one), Errc::ok);
  EXPECT_EQ(unknown_outcomes, 0);
}

TEST_F(CheckedCalls, StepOfAnOverdueRequestIsWritten) { EXPECT_EQ(run_overdue_step(), Errc::ok); }

TEST_F(CheckedCalls, StepOfAnOverdueRequestDoesNotFollowAnotherGateway) {
  const replica::LateWrites::Write other{
      .client = srpc::leased_client(world.rng), .chunk = kVolumeChunk, .offset = kStepOffset, .length = 4096};
  EXPECT_TRUE(home->node().groups().late_writes().admit(other, home->loop().now()));
  EXPECT_EQ(run_overdue_step(), Errc::busy);
}

using WriteChecks = ClusterTestBase;

TEST_F(WriteChecks, LeaderVouchesOnlyForItsOwnTerm) {
  const engine::ChunkId versioned{.bytes = {control::VersionedChunk::kTag, 1}};
  world.sim.run_for(seconds(3));
  make_leader(follower());
  ASSERT_TRUE(write(1, 'a'));
  const auto check = [&](uint32_t period_ms, uint64_t term) {
    srpc::Message<replica::methods::WriteCheckRequest> request{
        .meta = {.group = {}, .chunk = versioned, .offset = 0, .length = 4096, .period_ms = period_ms, .term = term}};
    return call(&client::SrpcClient::call_leader<replica::methods::WriteCheck>, kGroup, &request).code();
  };
  const uint64_t latest = world.gateway().leadership_of(versioned).latest_term;
  EXPECT_EQ(check(400, latest), Errc::ok);
  EXPECT_EQ(check(3000, latest), Errc::condition_failed);
  EXPECT_EQ(check(400, latest - 1), Errc::condition_failed);
}

}  // namespace
}  // namespace cairn::scenarios
