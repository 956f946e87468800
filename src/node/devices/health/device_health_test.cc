// What tells a slow device: the probe when it joins, its latency while it runs, the pace of copies.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <vector>

#include "engine/geometry.h"
#include "mem/arena.h"
#include "node/devices/device_probe.h"
#include "node/devices/health/device_latency.h"
#include "sim/sim_disk.h"
#include "sim/simulator.h"

namespace cairn::node {
namespace {

using ::testing::HasSubstr;

struct Disk {
  sim::Simulator sim{1};
  sim::SimLoop loop{sim};
  SeededRng rng{7};
  Registry registry;
  mem::Arena arena = *mem::Arena::create(size_t{16} << 20);
  mem::Pool pool{loop, registry, arena.memory(), 0};
  sim::SimDisk disk{loop, {.size_bytes = uint64_t{64} << 20}};

  Result<DeviceProbe> probe() {
    return sim.run(loop, &probe_device, engine::DeviceContext{disk, pool}, std::ref<Rng>(rng));
  }
};

TEST(DeviceProbe, TellsASlowDiskFromAQuickOne) {
  Disk disk;
  const auto quick = disk.probe();
  ASSERT_TRUE(quick);
  EXPECT_FALSE(warning_of(*quick));
  disk.disk.faults().slow_ppm = 1'000'000;
  disk.disk.faults().slow_max = milliseconds(100);
  const auto slow = disk.probe();
  ASSERT_TRUE(slow);
  EXPECT_GT(slow->flushed_write, kSlowFlush);
  EXPECT_THAT(warning_of(*slow).value_or(""), HasSubstr("every write to this device waits that long"));
}

TEST(DeviceProbe, LeavesADeviceAsItIs) {
  sim::Simulator sim(1);
  sim::SimLoop loop(sim);
  SeededRng rng(7);
  Registry registry;
  mem::Arena arena = *mem::Arena::create(size_t{16} << 20);
  mem::Pool pool(loop, registry, arena.memory(), 0);
  sim::SimDisk disk(loop, {.size_bytes = engine::kMinDeviceBytes});
  const engine::DeviceContext context{disk, pool};
  ASSERT_TRUE(sim.run(loop, &engine::format_device, context, engine::FormatOptions{.cluster = Id128{{1}}, .shards = 2},
                      std::ref<Rng>(rng)));
  std::vector<std::byte> before(disk.size_bytes());
  disk.peek(0, before);
  ASSERT_TRUE(sim.run(loop, &probe_device, context, std::ref<Rng>(rng)));
  std::vector<std::byte> after(disk.size_bytes());
  disk.peek(0, after);
  EXPECT_TRUE(before == after);
}

TEST(DeviceProbe, SaysWhenTheDeviceFails) {
  Disk disk;
  disk.disk.faults().flush_error_ppm = 1'000'000;
  EXPECT_EQ(disk.probe().code(), Errc::io_error);
}

class Latency : public ::testing::Test {
 protected:
  void run(int intervals, uint64_t us) {
    for (int i = 0; i < intervals; ++i) {
      totals_.count += 100;
      totals_.us += 100 * us;
      latency_.sample(totals_);
    }
  }
  DeviceLatency::Totals totals_;
  DeviceLatency latency_;
};

TEST_F(Latency, AgainstItsOwnPast) {
  run(200, 1'000);
  EXPECT_FALSE(latency_.slow({}));
  run(2, 50'000);
  EXPECT_FALSE(latency_.slow({})) << "a moment is not enough";
  run(20, 50'000);
  EXPECT_THAT(latency_.slow({}).value_or(""), HasSubstr("its usual"));
  run(30, 1'000);
  EXPECT_FALSE(latency_.slow({})) << "it has recovered";
}

TEST_F(Latency, AgainstItsPeers) {
  run(50, 60'000);
  EXPECT_FALSE(latency_.slow({})) << "it was never quicker";
  EXPECT_THAT(latency_.slow(std::array{900.0, 1'100.0, 50'000.0}).value_or(""),
              HasSubstr("1.1 ms on the other devices"));
  EXPECT_FALSE(latency_.slow(std::array{40'000.0, 50'000.0})) << "all are under the same load";
  EXPECT_FALSE(latency_.slow(std::array{0.0, 0.0})) << "idle ones say nothing";
}

TEST_F(Latency, TheFirstMomentsAreNotHeldAgainstPeers) {
  run(3, 60'000);
  EXPECT_FALSE(latency_.slow(std::array{300.0}));
}

TEST_F(Latency, OneStallIsNotSlownessAndStallsThatComeAgainAre) {
  run(100, 300);
  run(1, 2'000'000);
  EXPECT_FALSE(latency_.slow(std::array{300.0}));
  for (int i = 0; i < 2; ++i) {
    run(3, 300);
    run(1, 2'000'000);
  }
  EXPECT_TRUE(latency_.slow({}));
}

TEST_F(Latency, WhatIsQuickEnoughIsNotSlow) {
  run(100, 100);
  run(100, 4'000);
  EXPECT_FALSE(latency_.slow(std::array{100.0}));
}

TEST_F(Latency, AFlashDiskIsSlowAtMillisecondsAndASpinningOneIsNot) {
  run(100, 60);
  run(30, 6'000);
  EXPECT_THAT(latency_.slow({}).value_or(""), HasSubstr("its usual 6"));
  DeviceLatency spinning;
  DeviceLatency::Totals totals;
  for (int i = 0; i < 200; ++i) {
    totals.count += 10;
    totals.us += uint64_t{10} * (i < 100 ? 6'000 : 18'000);
    spinning.sample(totals);
  }
  EXPECT_FALSE(spinning.slow({}));
}

TEST_F(Latency, SeeksAreNotSlowOnADiskThatMayRotate) {
  run(100, 100);
  run(30, 12'000);
  EXPECT_FALSE(latency_.slow(std::array{100.0}, true));
  run(30, 80'000);
  EXPECT_TRUE(latency_.slow({}, true));
}

TEST_F(Latency, WhatStaysSlowDoesNotBecomeUsualWithinMinutes) {
  run(1'000, 100);
  run(1'000, 8'000);
  EXPECT_TRUE(latency_.slow({}));
  run(100'000, 8'000);
  EXPECT_FALSE(latency_.slow({})) << "after a day it is what this device is like";
}

}  // namespace
}  // namespace cairn::node
