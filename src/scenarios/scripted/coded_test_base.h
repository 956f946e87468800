// A simulated cluster with a 4+3 pool and a few stripes.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "erasure/coder.h"
#include "erasure/stripe_writer.h"
#include "erasure/stripes.h"
#include "scenarios/cluster/sim_controller.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {

// Position p is on machine p.
class CodedCostTest : public ::testing::Test {
 public:
  static constexpr control::ErasureCode kCode{4, 3};
  static constexpr uint32_t kStripes = 12;
  static constexpr uint32_t kLength = 2 * engine::kUnitBytes - 100;
  static constexpr uint64_t kStoredBytes = uint64_t{kStripes} * 7 * 2 * engine::kUnitBytes;

  CodedCostTest()
      : world(input, {.machines = kCode.width(),
                      .groups = 1,
                      .replicas = 3,
                      .data_bytes = 16 << 20,
                      .format = upgrade::kLatestFormat,
                      .fragment_bytes = 2 * engine::kUnitBytes}),
        pool(controller.add_coded_pool({.name = "coded", .code = kCode}, 0)) {
    ++world.map.epoch;
    world.publish_map();
    world.start();
    world.sim.run_for(seconds(1));
    for (uint32_t number = 0; number < kStripes; ++number) write(number);
    restart();
  }

  // It also empties the caches.
  void restart() {
    for (const auto& machine : world.machines) machine->stop(ClusterMachine::End::stop);
    world.start();
    world.sim.run_for(seconds(2));
  }
  engine::ChunkId stripe(uint32_t number) const {
    engine::ChunkId first{{0, 0, 0, 9}};
    first.bytes[control::kObjectPoolByte] = static_cast<uint8_t>(pool.value);
    return erasure::stripe_id(first, number);
  }
  // The fragments at `wrong` have a flipped bit under a valid checksum.
  void write(uint32_t number, erasure::Positions wrong = 0) {
    EXPECT_TRUE(world.sim.run(world.machines[0]->loop(), &CodedCostTest::write_stripe, this, number, wrong));
  }
  Task<Result<void>> write_stripe(uint32_t number, erasure::Positions wrong) {
    erasure::FragmentClient& client = world.machines[0]->node().fragment_client();
    CO_TRY(auto all,
           co_await erasure::zeroed_fragments(&client.pool(), kCode.width(), kLength, mem::Purpose::client, {}));
    for (const mem::BufChain& data : std::span(all).first(kCode.data)) {
      for (mem::Buf slice : data.slices()) world.rng.fill(slice.writable_bytes().last(256));
    }
    erasure::Coder::for_parity(kCode).compute(std::span(all).first(kCode.data), std::span(all).last(kCode.parity));
    for (uint32_t position = 0; position < kCode.width(); ++position) {
      mem::Buf last = all[position].slices().back();
      if ((wrong & erasure::position_bit(position)) != 0) last.writable_bytes().back() ^= std::byte{1};
      CO_TRY(co_await client.write(control::fragment_of(stripe(number), position), all[position], {}));
    }
    co_return Result<void>();
  }
  // Of the machines from `first` on.
  uint64_t total(std::string_view metric, size_t first = 0) {
    uint64_t sum = 0;
    for (const auto& machine : std::span(world.machines).subspan(first)) {
      if (!machine->running()) continue;
      std::istringstream lines(Registry::expose({{&machine->registry(), ""}}));
      for (std::string line; std::getline(lines, line);)
        sum += line.starts_with(metric) ? std::stoull(line.substr(line.rfind(' '))) : 0;
    }
    return sum;
  }
  uint64_t device_bytes() { return total("engine_read_bytes_total"); }
  uint64_t decoded_bytes() { return total("erasure_repair_read_bytes_total"); }
  uint64_t mismatches() { return total("erasure_parity_mismatches_total"); }
  // Of the machines from `first` on.
  void scrub(size_t first = 0) {
    const auto machines = std::span(world.machines).subspan(first);
    for (const auto& machine : machines) {
      machine->shard().start_scrub();
      machine->node().parity_scrub().request();
    }
    const auto is_busy = [](const auto& machine) {
      return machine->shard().scrub_status().asked || machine->node().parity_scrub().is_requested();
    };
    EXPECT_TRUE(world.wait_until([&] { return std::ranges::none_of(machines, is_busy); }, seconds(60)));
  }
  void replace_disks(const std::vector<uint32_t>& positions) {
    for (const uint32_t position : positions) {
      ClusterMachine& machine = *world.machines[position];
      machine.stop(ClusterMachine::End::power_loss);
      machine.replace_disk(world.shape.data_bytes);
      world.map.devices.push_back({.id = machine.device(),
                                   .node = machine.id(),
                                   .shards = 1,
                                   .first_shard = world.map.next_shard(machine.id())});
    }
    ++world.map.epoch;
    world.publish_map();
    world.start();
    for (const uint32_t position : positions) {
      const ClusterMachine& machine = *world.machines[position];
      control::replace_position(world.map, world.map.pools[pool.value].groups[position], {.device = machine.device()},
                                std::nullopt);
    }
    ++world.map.epoch;
    world.publish_map();
  }
  bool becomes_complete(uint32_t position) {
    return world.wait_until([&] { return world.machines[position]->shard().list({}, 100).size() == kStripes; },
                            seconds(30));
  }

  mem::Arena arena = *mem::Arena::create(size_t{128} << 20);
  RunInput input{.seed = 1, .arena = arena};
  ClusterWorld world;
  SimController controller{world, seconds(600)};
  control::PoolId pool;
};

}  // namespace cairn::scenarios
