// Whether all nodes know that one of them can't rule out a rollback.
#include "scenarios/scripted/recovery_test_base.h"

namespace cairn::scenarios {
namespace {

using WitnessTest = RecoveryTest;

TEST_F(WitnessTest, ANodeThatKeptRunningLearnsThatItsPeerAwaitsAWitness) {
  const auto is_awaited = [this] { return a.node().groups().peers()->gate().peer_awaits_witness; };
  wait(5);
  c.stop(End::kill);
  wait(2);
  EXPECT_FALSE(is_awaited());
  b.stop(End::kill);
  b.start();
  wait(5);
  EXPECT_TRUE(is_awaited());
  c.start();
  EXPECT_TRUE(world.wait_until([&] { return !is_awaited(); }, seconds(15)));
}

}  // namespace
}  // namespace cairn::scenarios
