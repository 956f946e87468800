// When a host has been fenced off, nothing that it sent before changes the volume any more.
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "block/testing/block_world.h"
#include "control/pools.h"

namespace cairn::block {
namespace {

class FencingTest : public ::testing::Test {
 protected:
  using Cluster = client::MemoryClient;

  void SetUp() override { ASSERT_TRUE(world_.create("v", 1 << 20)); }
  Result<void> reserve(ReservationCommand command) {
    return world_.loop.run(&Volume::reserve, world_.volume("v").get(), std::move(command), client::CallContext{});
  }
  Result<void> reset() { return reserve({.action = ReservationCommand::Action::reset}); }
  // All devices but the catalog's, and a write on the other reactor gives up.
  void let_devices_hang() {
    world_.client.set_fault_hook([](Cluster::Operation operation) {
      return operation == Cluster::Operation::kv_batch ? Cluster::Fault::none : Cluster::Fault::time_out;
    });
    ASSERT_EQ(world_.write("v", 0, std::string(512, 'a'), 1).code(), Errc::timed_out);
  }

  BlockWorld world_;
};

TEST_F(FencingTest, FailsWhileAWriteThatTimedOutMayStillBeMade) {
  let_devices_hang();
  EXPECT_EQ(reset().code(), Errc::timed_out);
  world_.client.set_fault_hook({});
  EXPECT_TRUE(world_.write("v", 0, std::string(512, 'b'), 1));
  EXPECT_TRUE(reset());
}

// Whoever repeats a request takes not_found for success, and lets the next host write.
TEST_F(FencingTest, ARepeatedDetachWaitsForTheWritesThatTheFirstLeftInFlight) {
  const auto detach = [&] { return world_.run(&VolumeManager::detach, std::string("default"), std::string("v")); };
  let_devices_hang();
  EXPECT_EQ(detach().code(), Errc::timed_out);
  EXPECT_EQ(detach().code(), Errc::timed_out);
  world_.client.set_fault_hook({});
  ASSERT_TRUE(world_.write("v", 0, std::string(512, 'b'), 1));
  EXPECT_EQ(detach().code(), Errc::not_found);
}

TEST_F(FencingTest, ARepeatedExpelWaitsForTheWritesThatTheFirstLeftInFlight) {
  const VolumeManager::Revise<HostEntry> unchanged = [](HostEntry host) -> Result<HostEntry> { return host; };
  for (const std::string host : {"iqn.old", "iqn.other"})
    ASSERT_TRUE(world_.run(&VolumeManager::admit_host, std::string("default"), host, unchanged));
  const auto expel = [&] {
    return world_.run(&VolumeManager::expel_host, std::string("default"), std::string("iqn.old"));
  };
  let_devices_hang();
  EXPECT_EQ(expel().code(), Errc::timed_out);
  EXPECT_EQ(expel().code(), Errc::timed_out);
  world_.client.set_fault_hook({});
  ASSERT_TRUE(world_.write("v", 0, std::string(512, 'b'), 1));
  EXPECT_EQ(expel().code(), Errc::not_found);
}

TEST_F(FencingTest, AnExclusiveAttachWaitsForTheWritesOfARemovedTarget) {
  ASSERT_TRUE(world_.run(&VolumeManager::create_target, std::string("next"), VolumeManager::TargetSettings{}));
  const auto attach = [&] {
    return world_.run(&VolumeManager::attach, std::string("next"), std::string("v"),
                      VolumeManager::Attachment{.exclusive = true});
  };
  let_devices_hang();
  EXPECT_EQ(world_.run(&VolumeManager::remove_target, std::string("default")).code(), Errc::timed_out);
  EXPECT_EQ(attach().code(), Errc::timed_out);
  EXPECT_TRUE(world_.hosts[0]->targets().at("next")->volumes.empty());
  world_.client.set_fault_hook({});
  EXPECT_TRUE(attach());
}

TEST_F(FencingTest, DoesNotWaitForADeviceThatHasFailedSince) {
  let_devices_hang();
  world_.client.set_fault_hook({});
  const auto groups = world_.client.all_groups();
  world_.client.set_missing({groups.begin(), groups.end()});
  EXPECT_TRUE(reset());
}

TEST_F(FencingTest, GatewaysHearOfItAlsoIfTheStoresAnswerIsLost) {
  struct Ear : Exports::Listener {
    void targets_changed() override {}
    void paths_changed() override {}
    void reservation_changed(Id128, const std::vector<ReservationNotice>& notices) override { heard += notices.size(); }
    size_t heard = 0;
  } ear;
  ASSERT_TRUE(reserve({.action = ReservationCommand::Action::reserve_spc2, .host = "a"}));
  world_.hosts[1]->add(ear);
  for (const auto fault : {Cluster::Fault::lose_call, Cluster::Fault::lose_reply}) {
    // The first batch finds out whether the store takes changes at all.
    world_.client.set_fault_hook([fault, batches = 0](Cluster::Operation operation) mutable {
      return operation == Cluster::Operation::kv_batch && ++batches == 2 ? fault : Cluster::Fault::none;
    });
    EXPECT_FALSE(reset());
    EXPECT_EQ(ear.heard, fault == Cluster::Fault::lose_reply ? 1U : 0U);
  }
  world_.hosts[1]->remove(ear);
}

TEST_F(FencingTest, AChangeThatWasCalledOffDoesNotBegin) {
  CancelSource aborted;
  aborted.cancel();
  const auto written = world_.loop.run(&Volume::write, world_.volume("v").get(), uint64_t{0},
                                       world_.payload(std::string(512, 'a')), client::CallContext{.cancel = aborted});
  EXPECT_EQ(written.code(), Errc::cancelled);
  EXPECT_EQ(*world_.read("v", 0, 512), std::string(512, '\0'));
}

}  // namespace
}  // namespace cairn::block
