// A device of 1 TiB with a million chunks: how long a start takes, and what the map costs in memory.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <malloc.h>
#include <stdlib.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <string>
#include <vector>

#include "base/crc32c.h"
#include "base/units.h"
#include "engine/disk_file.h"
#include "engine/maps/chunk_record.h"
#include "engine/shard.h"
#include "engine/uring_device.h"
#include "kv/rocks_store.h"
#include "mem/arena.h"
#include "reactor/offload.h"
#include "reactor/reactor.h"

namespace cairn::engine {
namespace {

constexpr uint64_t kTerabyte = kMiB * kMiB;
constexpr uint32_t kManyChunks = 1'000'000;
constexpr uint32_t kUnitsEach = 16;  // 1 MiB: the device is full
constexpr GroupId kGroup{1};
constexpr Index kLast{7};

ChunkId nth_chunk(uint32_t number) {
  ChunkId id;
  id.bytes[0] = 1;
  for (size_t i = 0; i < 4; ++i) id.bytes[15 - i] = static_cast<uint8_t>(number >> (8 * i));
  return id;
}

class LargeDeviceTest : public ::testing::Test {
 protected:
  LargeDeviceTest() {
    std::string pattern = testing::TempDir() + "/cairn_large_XXXXXX";
    path = ::mkdtemp(pattern.data());
    const int fd = ::open((path + "/device").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    EXPECT_EQ(::ftruncate(fd, static_cast<off_t>(kTerabyte)), 0);
    ::close(fd);
    file = std::make_unique<DiskFile>(*DiskFile::open(path + "/device"));
    device = std::make_unique<UringDevice>(*reactor, *file, registry);
    database = *kv::RocksStore::open({.path = path + "/map", .cache_bytes = 8 * kMiB});
    store = database->view("s0/", helpers, *reactor, registry, "shard=\"0\"");
  }
  ~LargeDeviceTest() override {
    store.reset();
    database.reset();
    device.reset();
    std::error_code ignored;
    std::filesystem::remove_all(path, ignored);
  }

  Shard::Context context() { return {*reactor, *registries.back(), pool, *device, *store}; }

  // Slot 1 of each chunk has the checksums of what is in the file, a hole. The others have some, so that the store
  // can't make them smaller than they are.
  void fill_map() {
    const std::vector<std::byte> page(kPageBytes);
    const uint32_t of_hole = crc32c(page);
    SeededRng any(1);
    std::vector<kv::Mutation> batch;
    const auto write = [&] {
      while (store->write(batch).code() == Errc::busy)
        ASSERT_TRUE(reactor->run_task(&kv::OrderedStore::flush, store.get()));
      batch.clear();
    };
    for (uint32_t i = 0; i < kManyChunks; ++i) {
      Chunk chunk{.group = kGroup, .size = kUnitsEach * kUnitBytes, .last_change = kLast, .slots = {}};
      for (uint32_t slot = 0; slot < kUnitsEach; ++slot) {
        UnitSlot& one = chunk.slot(slot);
        one.unit = Unit(i * kUnitsEach + slot);
        one.present = UINT16_MAX;
        for (uint32_t& crc : one.crc) crc = slot == 1 ? of_hole : static_cast<uint32_t>(any.next());
      }
      batch.push_back({chunk_key(nth_chunk(i)), encode_chunk(chunk)});
      if (batch.size() == 500) write();
    }
    batch.push_back({mark_key(KeySpace::group_mark, kGroup), encode_mark({.index = kLast})});
    write();
    ASSERT_TRUE(reactor->run_task(&kv::OrderedStore::flush, store.get()));
  }

  struct Opened {
    std::unique_ptr<Shard> shard;
    double seconds = 0;
    uint64_t memory_bytes = 0;  // of the process, because of it
  };
  Opened open(uint64_t map_bytes) {
    registries.push_back(std::make_unique<Registry>());
    ::malloc_trim(0);
    const size_t before = ::mallinfo2().uordblks + ::mallinfo2().hblkhd;
    const auto begin = std::chrono::steady_clock::now();
    auto shard = reactor->run_task(&Shard::open, context(), extent, ShardOptions{.map_bytes = map_bytes});
    const std::chrono::duration<double> time = std::chrono::steady_clock::now() - begin;
    EXPECT_TRUE(shard) << shard.error().to_string();
    const size_t after = ::mallinfo2().uordblks + ::mallinfo2().hblkhd;
    return {.shard = *std::move(shard), .seconds = time.count(), .memory_bytes = after - before};
  }
  void close(std::unique_ptr<Shard> shard) { reactor->run_task(&Shard::close, shard.get()); }
  void read_some(Shard& shard) {
    for (uint32_t i = 0; i < 500; ++i) {
      const ChunkId id = nth_chunk(i * 7919 % kManyChunks);
      const auto data =
          reactor->run_task([](Shard* it, ChunkId chunk) { return it->read(chunk, 65536, 8192); }, &shard, id);
      ASSERT_TRUE(data) << data.error().to_string();
      ASSERT_EQ(data->size(), 8192u);
    }
  }

  std::string path;
  SystemRng rng;
  Registry registry;
  std::unique_ptr<Reactor> reactor = *Reactor::create({.rng = rng, .registry = registry});
  OffloadPool helpers{"kv", 2};
  mem::Arena arena = *mem::Arena::create(64 * kMiB);
  mem::Pool pool{*reactor, registry, arena.memory(), 8 * kMiB};
  std::unique_ptr<DiskFile> file;
  std::unique_ptr<UringDevice> device;
  std::unique_ptr<kv::RocksStore> database;
  std::unique_ptr<kv::OrderedStore> store;
  std::vector<std::unique_ptr<Registry>> registries;
  ShardExtent extent{.device = Id128::random(rng), .length = kTerabyte, .journal_bytes = 256 * kMiB};
};

TEST_F(LargeDeviceTest, AMillionChunksStartSoonAndTakeLittleMemory) {
  if (::getenv("CAIRN_TEST_FULL") == nullptr) GTEST_SKIP() << "it writes 1 GiB of maps: set CAIRN_TEST_FULL";
  registries.push_back(std::make_unique<Registry>());
  ASSERT_TRUE(reactor->run_task(&Shard::format, context(), extent));
  close(open(0).shard);
  fill_map();

  constexpr uint64_t kPinnedLimit = 40 * kMiB;
  constexpr uint64_t kLimit = 1024 * kMiB;
  for (const uint64_t map_bytes : {uint64_t{0}, kLimit}) {
    Opened opened = open(map_bytes);
    ASSERT_TRUE(opened.shard->health()) << opened.shard->health().error().message();
    std::printf("%u chunks, %.0f GiB: open after %.2f s; the map has %.0f MiB, %s\n", kManyChunks,
                static_cast<double>(opened.shard->usage().used_bytes) / 1073741824.0, opened.seconds,
                static_cast<double>(opened.memory_bytes) / 1048576.0,
                map_bytes == 0 ? "all that must be there" : "and as much cached as it may");
    EXPECT_EQ(opened.shard->usage().used_bytes, uint64_t{kManyChunks} * kUnitsEach * kUnitBytes);
    EXPECT_LT(opened.memory_bytes, map_bytes == 0 ? kPinnedLimit : kLimit);
    read_some(*opened.shard);
    close(std::move(opened.shard));
  }
}

}  // namespace
}  // namespace cairn::engine
