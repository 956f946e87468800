// A node whose disk takes seconds for each request starts and stops, while clients write and maps arrive.
#include <gtest/gtest.h>

#include <vector>

#include "scenarios/cluster/cluster_test_base.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

struct SlowStartTest : ClusterTestBase {
  static constexpr uint32_t kGroups = 3;

  SlowStartTest() : ClusterTestBase({.groups = kGroups, .format = upgrade::kLatestFormat, .witnesses = true}) {}

  Task<void> keep_busy() {
    for (uint32_t number = 0; co_await world.gateway_loop().sleep(milliseconds(400), background.token()); ++number) {
      world.prefer(engine::GroupId(number % kGroups), machine(world.rng.below(3)));
      world.publish_map();
      const auto written = co_await world.gateway().chunk_write(chunk(number % 8), number / 8 * 4096, bytes(4096, 'w'),
                                                                within(seconds(2)));
      if (written) acknowledged.push_back(number);
    }
  }

  std::vector<uint32_t> acknowledged;
};

TEST_F(SlowStartTest, NothingIsLostAndTheReplicasAgree) {
  background.spawn(&SlowStartTest::keep_busy, this);
  for (const Duration latency : {milliseconds(100), seconds(1), seconds(8)}) {
    for (const End end : {End::stop, End::power_loss}) {
      ClusterMachine& slow = machine(world.rng.below(3));
      slow.disk().faults().latency_max = latency;
      world.sim.run_for(seconds(1));
      slow.stop(end);
      slow.start();
      slow.disk().faults() = {};
      world.sim.run_for(seconds(3));
    }
  }
  world.sim.run(world.gateway_loop(), &Scope::close, &background);
  ASSERT_TRUE(world.wait_until([this] { return world.replicas_are_level(); }, seconds(60))) << world.describe();
  ASSERT_GT(acknowledged.size(), 50U);
  for (const uint32_t number : acknowledged) EXPECT_EQ(read(number % 8, number / 8 * 4096), "w") << number;
  for (engine::GroupId group; group.value < kGroups; ++group)
    EXPECT_EQ(world.difference_of_replicas(group), std::nullopt);
}

}  // namespace
}  // namespace cairn::scenarios
