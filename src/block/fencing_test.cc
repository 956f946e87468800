// When a host has been fenced off, nothing that it sent before changes the volume any more.
#include <gtest/gtest.h>

#include <string>

#include "block/testing/block_world.h"

namespace cairn::block {
namespace {

class Fencing : public ::testing::Test {
 protected:
  using Cluster = client::MemoryClient;

  void SetUp() override { ASSERT_TRUE(world_.create("v", 1 << 20)); }
  Result<void> reset() {
    return world_.loop.run(&Volume::reserve, world_.volume("v").get(),
                           ReservationCommand{.action = ReservationCommand::Action::reset}, client::CallContext{});
  }
  // All devices but the catalog's, and a write on the other reactor gives up.
  void let_devices_hang() {
    world_.client.set_fault_hook([](Cluster::Operation operation) {
      return operation == Cluster::Operation::kv_batch ? Cluster::Fault::none : Cluster::Fault::time_out;
    });
    ASSERT_EQ(world_.write("v", 0, std::string(512, 'a'), 1).code(), Errc::timed_out);
  }

  BlockWorld world_;
};

TEST_F(Fencing, FailsWhileAWriteThatTimedOutMayStillBeMade) {
  let_devices_hang();
  EXPECT_EQ(reset().code(), Errc::timed_out);
  world_.client.set_fault_hook({});
  EXPECT_TRUE(world_.write("v", 0, std::string(512, 'b'), 1));
  EXPECT_TRUE(reset());
}

TEST_F(Fencing, DoesNotWaitForADeviceThatHasFailedSince) {
  let_devices_hang();
  world_.client.set_fault_hook({});
  const auto groups = world_.client.all_groups();
  world_.client.set_missing({groups.begin(), groups.end()});
  EXPECT_TRUE(reset());
}

TEST_F(Fencing, AChangeThatWasCalledOffDoesNotBegin) {
  CancelSource aborted;
  aborted.cancel();
  const auto written = world_.loop.run(&Volume::write, world_.volume("v").get(), uint64_t{0},
                                       world_.payload(std::string(512, 'a')), client::CallContext{.cancel = aborted});
  EXPECT_EQ(written.code(), Errc::cancelled);
  EXPECT_EQ(*world_.read("v", 0, 512), std::string(512, '\0'));
}

}  // namespace
}  // namespace cairn::block
