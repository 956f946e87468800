// BlockWorld: the block layer of a node with two reactors, on a cluster in memory, for tests.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <utility>

#include "base/metrics.h"
#include "block/volume_host.h"
#include "block/volume_manager.h"
#include "client/testing/memory_client.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "replica/testing/test_loop.h"

namespace cairn::block {

class BlockWorld final : private VolumeHosts, private CatalogKeeper {
 public:
  explicit BlockWorld(uint64_t seed = 1)
      : loop(seed),
        wall(loop),
        arena(*mem::Arena::create(size_t{64} << 20)),
        pool(loop, registry, arena.memory(), 8 << 20),
        client(loop, pool) {
    start();
  }
  ~BlockWorld() { stop(); }

  // A method of the manager.
  template <typename Function, typename... Arguments>
  auto run(Function function, Arguments... arguments) {
    return loop.run(function, manager.get(), std::move(arguments)..., client::CallContext{});
  }
  // As a node that ends and starts again.
  void start() { ASSERT(try_to_start()); }
  Result<void> try_to_start() {
    const auto order = std::make_shared<WriteOrder>();
    for (auto& host : hosts)
      host = std::make_unique<VolumeHost>(StoredVolume::Context{loop, client, pool, *this, nullptr, order, {}, voider});
    manager = std::make_unique<VolumeManager>(
        VolumeManager::Context{loop, client, pool, wall, *this, {.number = 1}, surveyor});
    return run(&VolumeManager::start);
  }
  void stop() {
    if (manager) {
      check_catalog();
      loop.run(&VolumeManager::stop, manager.get());
    }
    manager.reset();
    for (auto& host : hosts) host.reset();
  }

  // What the catalog finds through its records is the same whatever the way that led to them.
  void check_catalog() const {
    Catalog anew;
    anew.apply(difference({}, manager->catalog()));
    ASSERT(anew == manager->catalog());
  }

  Result<void> create(std::string name, uint64_t bytes) {
    return run(&VolumeManager::create, VolumeManager::NewVolume{.name = std::move(name), .bytes = bytes});
  }
  Result<void> clone(std::string name, std::string volume, std::string snapshot) {
    return run(&VolumeManager::create, VolumeManager::NewVolume{.name = std::move(name),
                                                                .source_volume = std::move(volume),
                                                                .source_snapshot = std::move(snapshot)});
  }
  std::shared_ptr<Volume> volume(const std::string& name, size_t host = 0) {
    const auto found = manager->catalog().volumes.find(name);
    return found == manager->catalog().volumes.end() ? nullptr : hosts[host]->find(found->second.id);
  }

  Result<void> write(const std::string& name, uint64_t offset, std::string_view bytes, size_t host = 0) {
    return loop.run(&Volume::write, volume(name, host).get(), offset, payload(bytes), client::CallContext{});
  }
  Result<std::string> read(const std::string& name, uint64_t offset, uint32_t length, size_t host = 0) {
    auto data = loop.run(&Volume::read, volume(name, host).get(), offset, length, client::CallContext{});
    if (!data) return data.error();
    std::string out(data->size(), '\0');
    data->copy_metadata_to(std::as_writable_bytes(std::span(out)));
    return out;
  }
  Result<void> clone_range(const std::string& from, const std::string& to, Range range, size_t host = 0) {
    return loop.run(&Volume::clone_from, volume(to, host).get(), volume(from, host).get(), range,
                    client::CallContext{});
  }
  mem::BufChain payload(std::string_view bytes) {
    mem::BufChain chain;
    while (!bytes.empty()) {
      mem::Buf buf = *pool.try_alloc(std::min(bytes.size(), mem::kMaxBlock));
      std::ranges::copy(std::as_bytes(std::span(bytes.substr(0, buf.size()))), buf.writable());
      bytes.remove_prefix(buf.size());
      chain.append(std::move(buf));
    }
    return chain;
  }

  replica::TestLoop loop;
  replica::TestWallClock wall;
  Registry registry;
  mem::Arena arena;
  mem::Pool pool;
  client::MemoryClient client;
  std::array<std::unique_ptr<VolumeHost>, 2> hosts;
  std::unique_ptr<VolumeManager> manager;
  PoolSurveyor* surveyor = nullptr;  // for the next start()
  OfferVoider* voider = nullptr;     // likewise

 private:
  Task<Result<void>> on_all(Step step) override {
    Result<void> first;
    for (auto& host : hosts) {
      auto done = co_await step(*host);
      if (first) first = std::move(done);
    }
    co_return first;
  }
  Task<Result<void>> reserve(Id128 volume, ReservationCommand command, client::CallContext context) override {
    return manager->reserve(volume, std::move(command), context);
  }
  Task<Result<void>> join_family(Id128 volume, Id128 relative, client::CallContext context) override {
    return manager->join_family(volume, relative, context);
  }
};

// Of 64 bits, since offsets in a volume are made of it.
inline constexpr uint64_t kChunk = engine::kChunkBytes;

}  // namespace cairn::block
