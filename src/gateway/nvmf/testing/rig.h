// Rig: two servers of a node on one loop, a target with volumes in memory, and hosts that connect to them.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/assert.h"
#include "block/testing/memory_volume.h"
#include "gateway/nvmf/server.h"
#include "gateway/nvmf/testing/held_helper.h"
#include "gateway/nvmf/testing/test_host.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "reactor/testing/test_loop.h"

namespace cairn::nvmf {

class Rig {
 public:
  static constexpr const char* kNqn = "nqn.2026-12.io.cairn:test";

  // The result of a coroutine beside which everything else goes on.
  template <typename Function, typename... Arguments>
  auto run(Function function, Arguments... arguments) {
    using Awaited = decltype(std::invoke(std::declval<Function>(), std::declval<Arguments>()...));
    using T = decltype(std::declval<Awaited>().operator co_await().await_resume());
    Scope scope(loop);
    if constexpr (std::is_void_v<T>) {
      scope.spawn(std::move(function), std::move(arguments)...);
      wait(scope);
    } else {
      std::optional<T> result;
      scope.spawn(&Rig::store<T, Function, Arguments...>, &result, std::move(function), std::move(arguments)...);
      wait(scope);
      return std::move(*result);
    }
  }

  explicit Rig(Options options = {}, size_t memory = 32 << 20, size_t volume_size = 8 << 20)
      : arena(*mem::Arena::create(memory)),
        pool(loop, registry, arena.memory(), 0),
        group(loop, 2),
        volume_bytes(volume_size) {
    target.id = Id128::random(loop.rng());
    target.name = "test";
    add_volume(1, 512);
    add_volume(2, 4096);
    exports.set(target);
    for (size_t i = 0; i < 2; ++i) {
      servers[i] = std::make_unique<Server>(
          Server::Context{
              .loop = loop, .pool = pool, .registry = registry, .exports = exports, .dh_helper = &dh_helper},
          options, group, i);
    }
  }
  ~Rig() {
    dh_helper.release();
    for (auto& server : servers) run(&Server::stop, server.get(), Duration{});
    ASSERT(pool.free_bytes() == pool.total_bytes());
  }

  std::shared_ptr<block::MemoryVolume> add_volume(uint32_t number, uint32_t block_bytes) {
    const block::VolumeInfo info{
        .id = Id128::random(loop.rng()), .name = "volume", .bytes = volume_bytes, .block_bytes = block_bytes};
    auto volume = std::make_shared<block::MemoryVolume>(loop, pool, info);
    target.volumes[number] = volume;
    return volume;
  }
  block::MemoryVolume& volume(uint32_t number) { return static_cast<block::MemoryVolume&>(*target.volumes.at(number)); }

  // A connection that has said nothing yet.
  std::unique_ptr<TestHost> host(TestHost::Options options = {}, size_t server = 0,
                                 block::Origin from = block::Origin::trusted) {
    auto [ours, theirs] = make_pipe(loop, options.segment_bytes);
    servers[server]->serve(std::move(theirs), from, Address::loopback(4420));
    return std::make_unique<TestHost>(std::move(ours), std::move(options));
  }
  // The admin queue of a controller that is ready, and an I/O queue of it.
  struct Queues {
    std::unique_ptr<TestHost> admin;
    std::unique_ptr<TestHost> io;
    uint16_t controller_id = 0;
  };
  Queues connect(const TestHost::Options& options = {}, size_t io_server = 0) {
    Queues queues;
    queues.admin = host(options);
    const auto secure = [&](TestHost& end) {
      return options.tls_key.empty() || run(&TestHost::secure, &end, options.tls_key, std::string(kNqn), uint8_t{1});
    };
    ASSERT(secure(*queues.admin));
    const auto reply = run(&TestHost::connect_and_enable, queues.admin.get(), std::string(kNqn));
    ASSERT(reply.status == 0 && !reply.lost);
    queues.controller_id = static_cast<uint16_t>(reply.result);
    queues.io = host(options, io_server);
    ASSERT(secure(*queues.io));
    const auto joined =
        run(&TestHost::connect, queues.io.get(), std::string(kNqn), uint16_t{1}, uint16_t{queues.controller_id});
    ASSERT(joined.status == 0 && !joined.lost);
    return queues;
  }

  TestHost::Reply call(TestHost& end, const Command& command, TestHost::Data data = {}) {
    return run(&TestHost::call, &end, command, std::move(data));
  }

  TestLoop loop;
  HeldHelper dh_helper{loop};
  Registry registry;
  mem::Arena arena;
  mem::Pool pool;
  block::MemoryExports exports;
  block::Target target;
  ServerGroup group;
  const size_t volume_bytes;
  std::array<std::unique_ptr<Server>, 2> servers;

 private:
  void wait(const Scope& scope) {
    for (int steps = 0; scope.running() > 0; ++steps) {
      ASSERT(steps < 10'000'000);  // or nobody will ever go on
      loop.run_ready_only();
      if (scope.running() > 0) loop.advance(microseconds(20));
    }
  }
  template <typename T, typename Function, typename... Arguments>
  static Task<void> store(std::optional<T>* result, Function function, Arguments... arguments) {
    result->emplace(co_await std::invoke(std::move(function), std::move(arguments)...));
  }
};

inline TestHost::Bytes pattern(size_t size, uint8_t seed) {
  TestHost::Bytes bytes(size);
  for (size_t i = 0; i < size; ++i) bytes[i] = static_cast<std::byte>(seed + i % 251);
  return bytes;
}

}  // namespace cairn::nvmf
