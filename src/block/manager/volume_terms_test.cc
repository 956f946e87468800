// VolumeManager as the elected manager of a cluster, with one reactor's volumes as its only gateway.
#include <gtest/gtest.h>

#include "block/cluster/cluster_records.h"
#include "block/gateways/remote_gateway.h"
#include "block/testing/block_world.h"

namespace cairn::block {
namespace {

class VolumeTerms : public ::testing::Test {
 protected:
  using Operation = client::MemoryClient::Operation;
  using Fault = client::MemoryClient::Fault;

  void SetUp() override {
    ASSERT_TRUE(world.create("v", 1 << 20));
    id = world.manager->catalog().volumes.at("v").id;
    begin_term(1);
    open_term();
  }
  void elect(uint64_t epoch) {
    const kv::Batch batch{.conditions = {}, .mutations = {{ManagerRecord::key(), ManagerRecord{epoch}.encode()}}};
    ASSERT_TRUE(world.loop.run(&client::Client::kv_batch, &world.client, world.client.system_group(), batch,
                               mem::Purpose::internal, client::CallContext{}));
  }
  void begin_term(uint64_t epoch) {
    world.loop.run(&VolumeManager::end_term, world.manager.get());
    elect(epoch);
    ASSERT_TRUE(world.run(&VolumeManager::begin_term, ManagerRecord{epoch}.condition(), Paths()));
    ASSERT_TRUE(world.loop.run(
        [this] { return world.manager->admission().add_gateway({.number = 1}, world.hosts[0].get(), {}); }));
  }
  void open_term() { ASSERT_TRUE(world.run(&VolumeManager::open_term, VolumeManager::PowerLoss::no)); }
  Result<void> snapshot() {
    return world.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s"));
  }
  static Task<void> write(BlockWorld* world, Id128 id, bool* written) {
    const auto volume = world->hosts[0]->find(id);
    *written = (co_await volume->write(0, world->payload(std::string(512, 'a')), {})).has_value();
  }
  static Task<void> add(BlockWorld* world, RemoteGateway* gateway) {
    EXPECT_TRUE(co_await world->manager->admission().add_gateway(gateway->gateway(), gateway, {}));
  }
  static Task<void> fail_to_snapshot(BlockWorld* world) {
    const std::vector<std::string> volumes(1, "v");
    EXPECT_FALSE(co_await world->manager->snapshot(volumes, "s", {}));
  }

  BlockWorld world;
  Id128 id;
};

TEST_F(VolumeTerms, DeposedManagerNeitherStoresNorRefuses) {
  elect(2);
  EXPECT_EQ(world.create("v", 1 << 20).code(), Errc::unavailable) << "that it exists may be old news";
  EXPECT_FALSE(world.manager->known());
}

TEST_F(VolumeTerms, ManagerDeposedDuringAChangeStoresNothing) {
  // A gateway that doesn't ask for its step holds the snapshot up after the epoch was last confirmed.
  RemoteGateway slow(world.loop, {.number = 2}, RemoteGateway::Commands::wait_for_fence);
  Scope background(world.loop);
  background.spawn(&VolumeTerms::add, &world, &slow);
  auto step = *world.loop.run(&RemoteGateway::next, &slow, 0U, std::string(), seconds(1), CancelToken());
  while (step.kind != methods::StepKind::pause) {
    if (background.running() == 0) background.spawn(&VolumeTerms::fail_to_snapshot, &world);
    step = *world.loop.run(&RemoteGateway::next, &slow, step.number, std::string(), seconds(1), CancelToken());
  }
  elect(2);
  slow.end();
  world.loop.run(&Scope::join, &background);
  begin_term(3);
  EXPECT_TRUE(world.manager->catalog().snapshots.empty());
}

TEST_F(VolumeTerms, ChangesWaitUntilTheTermIsOpen) {
  begin_term(2);
  const auto refused =
      world.loop.run(&VolumeManager::create_target, world.manager.get(), std::string("t"),
                     VolumeManager::TargetSettings{}, client::CallContext{.deadline = world.loop.now() + seconds(5)});
  EXPECT_EQ(refused.code(), Errc::unavailable);
  open_term();
  EXPECT_TRUE(world.run(&VolumeManager::create_target, std::string("t"), VolumeManager::TargetSettings{}));
}

TEST_F(VolumeTerms, SnapshotOfUnknownOutcomeKeepsTheVolumePausedForTheNextManager) {
  // The epoch is confirmed, the log is probed, and the third batch is the snapshot.
  world.client.set_fault_hook([batches = 0](Operation operation) mutable {
    if (operation != Operation::kv_batch || ++batches < 3) return Fault::none;
    return batches == 3 ? Fault::lose_reply : Fault::lose_call;
  });
  EXPECT_FALSE(snapshot());
  EXPECT_FALSE(world.manager->known());
  world.client.set_fault_hook({});
  bool written = false;
  Scope host(world.loop);
  host.spawn(&VolumeTerms::write, &world, id, &written);
  world.loop.run_for(seconds(60));
  EXPECT_FALSE(written) << "it went to the layer that has become the snapshot";
  begin_term(2);
  open_term();
  world.loop.run(&Scope::join, &host);
  EXPECT_TRUE(written);
  ASSERT_TRUE(world.clone("c", "v", "s"));
  EXPECT_EQ(world.read("c", 0, 512)->front(), '\0');
}

TEST_F(VolumeTerms, RepeatedReservationTakesEffectOnce) {
  const ReservationCommand command{.action = ReservationCommand::Action::register_key, .host = "h", .new_key = 1};
  const kv::Mutation receipt{receipt_key(1), "first"};
  ASSERT_TRUE(world.run(&VolumeManager::reserve_once, id, command, receipt));
  begin_term(2);
  open_term();
  EXPECT_TRUE(world.run(&VolumeManager::reserve_once, id, command, receipt));
  EXPECT_EQ(world.volume("v")->reservations().generation, 1U);
  EXPECT_EQ(world.run(&VolumeManager::reserve_once, id, command, kv::Mutation{receipt_key(1), "second"}).code(),
            Errc::condition_failed);
}

}  // namespace
}  // namespace cairn::block
