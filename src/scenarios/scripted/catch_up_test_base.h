// The fixture for tests of catch-up: a group on three of four machines, and loads that run meanwhile.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/units.h"
#include "replica/catch_ups.h"
#include "scenarios/cluster/cluster_test_base.h"

namespace cairn::scenarios {

struct CatchUpTest : ClusterTestBase {
  static constexpr uint32_t kChunkSize = 512 * kKiB;

  CatchUpTest() : ClusterTestBase({.machines = 4, .data_bytes = 40 * kMiB}) { make_leader(machine(0)); }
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

}  // namespace cairn::scenarios
