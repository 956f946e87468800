// The fixture of tests that play one story in a ClusterWorld.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "scenarios/cluster/cluster_world.h"

namespace cairn::scenarios {

struct ClusterTestBase : ::testing::Test {
  static constexpr engine::GroupId kGroup{0};
  using End = ClusterMachine::End;

  explicit ClusterTestBase(const ClusterWorld::Shape& shape = {}, size_t memory_of_machine = size_t{12} << 20)
      : arena(*mem::Arena::create(memory_of_machine * (shape.machines + 1))), world(input, shape) {
    world.start();
    EXPECT_TRUE(world.wait_for_leaders(seconds(10)));
  }
  ~ClusterTestBase() override {
    world.heal();
    world.sim.run(world.gateway_loop(), &Scope::close, &background);
    EXPECT_EQ(world.check.failure(), std::nullopt);
  }

  ClusterMachine& machine(size_t number) { return *world.machines.at(number); }
  ClusterMachine& leader() { return *world.leader_of(kGroup); }
  ClusterMachine& follower(uint32_t nth = 1) { return machine((leader().number() + nth) % 3); }
  // Also the preferred one, so that it stays the leader.
  void make_leader(ClusterMachine& wanted) {
    world.prefer(kGroup, wanted);
    world.publish_map();
    ASSERT_TRUE(world.wait_until([&] { return world.leader_of(kGroup) == &wanted; }, seconds(30))) << world.describe();
    world.sim.run_for(milliseconds(500));
  }
  static engine::ChunkId chunk(uint32_t number) {
    return {.bytes = {5, static_cast<uint8_t>(number >> 8), static_cast<uint8_t>(number)}};
  }
  static mem::BufChain bytes(mem::Pool& pool, size_t size, char fill) {
    mem::Buf buf = *pool.try_alloc(size);
    std::ranges::fill(buf.writable_bytes(), static_cast<std::byte>(fill));
    return {std::move(buf)};
  }
  mem::BufChain bytes(size_t size, char fill) { return bytes(world.gateway_pool(), size, fill); }
  client::CallContext within(Duration time) { return {.deadline = world.sim.now() + time}; }

  // A call of the gateway, to its end.
  template <typename Method, typename... Arguments>
  auto call(Method method, Arguments... arguments) {
    return world.sim.run(world.gateway_loop(), method, &world.gateway(), std::move(arguments)..., within(seconds(10)));
  }
  Result<void> write(uint32_t number, char fill, uint32_t offset = 0, size_t size = 4096) {
    return call(&client::Client::chunk_write, chunk(number), offset, bytes(size, fill));
  }
  // The byte at `offset`, or the error's name.
  std::string read(uint32_t number, uint32_t offset = 0) {
    const auto data = call(&client::Client::chunk_read, chunk(number), offset, 1U);
    if (!data) return std::string(errc_name(data.code()));
    return data->empty() ? "" : std::string(1, static_cast<char>(*data->slices().front().data()));
  }
  Result<void> put(const std::string& key, const std::string& value) {
    return call(&client::Client::kv_batch, kGroup, kv::Batch{.conditions = {}, .mutations = {{key, value}}},
                mem::Purpose::client);
  }

  // The records of replica::StoredChanges.
  static std::vector<std::string> stored_change_keys(ClusterMachine& one) {
    std::vector<std::string> keys;
    for (const auto& [key, value] : one.store().contents()) {
      if (key.starts_with(replica::Group::store_prefix(kGroup) + 'l')) keys.push_back(key);
    }
    return keys;
  }
  static void lose_stored_changes(ClusterMachine& one) {
    for (const std::string& key : stored_change_keys(one))
      EXPECT_TRUE(one.store().write(std::vector<kv::Mutation>{{key, std::nullopt}}));
  }

  // A call that goes on in the background.
  struct Pending {
    std::optional<Errc> result;
    Time ended;
  };
  template <typename Method, typename... Arguments>
  static Task<void> note_end(Pending* pending, const Clock* clock, Method method, Arguments... arguments) {
    pending->result = (co_await std::invoke(method, std::move(arguments)...)).code();
    pending->ended = clock->now();
  }
  template <typename Method, typename... Arguments>
  void begin(Pending* pending, Method method, Arguments... arguments) {
    background.spawn(&note_end<Method, Arguments...>, pending, &world.sim, method, std::move(arguments)...);
  }
  Errc finish(const Pending& pending) {
    EXPECT_TRUE(world.wait_until([&] { return pending.result.has_value(); }, seconds(60)));
    return pending.result.value_or(Errc::unknown);
  }

  mem::Arena arena;
  RunInput input{.seed = 4, .arena = arena};
  ClusterWorld world;
  Scope background{world.gateway_loop()};
};

}  // namespace cairn::scenarios
