// Chunks whose maps don't fit into memory.
#include "engine/maps/slot_cache.h"

#include <gtest/gtest.h>

#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

using test::chunk_id;
using test::pattern;
using test::Rig;

constexpr uint64_t kChunks = 40;

std::vector<std::byte> content(uint64_t chunk) { return pattern(100'000 + chunk * 4096, chunk); }

class SlotCacheTest : public ::testing::Test {
 protected:
  uint64_t loads() { return rig.counter("engine_map_loads_total"); }
  uint64_t map_bytes() { return rig.counter("engine_map_bytes"); }
  void fill() {
    for (uint64_t i = 1; i <= kChunks; ++i) ASSERT_TRUE(rig.write(chunk_id(i), 0, content(i)));
  }
  void check_all() {
    for (uint64_t i = 1; i <= kChunks; ++i) EXPECT_EQ(rig.read(chunk_id(i)), content(i)) << i;
    const auto walked = rig.check_space();
    EXPECT_TRUE(walked) << walked.error().message();
  }

  // No room for any slots, but those that must be there.
  Rig rig{{.shard = {.map_bytes = 0}}};
};

TEST_F(SlotCacheTest, ReadsThemFromTheStore) {
  rig.start();
  fill();
  EXPECT_EQ(loads(), 0u);  // not saved yet, so all are in memory
  const uint64_t all = map_bytes();
  ASSERT_TRUE(rig.checkpoint());
  check_all();
  EXPECT_GE(loads(), kChunks / 2);
  EXPECT_LT(map_bytes(), all / 2);
  rig.reopen();
  check_all();
}

TEST_F(SlotCacheTest, ChangesWhatItHasLoaded) {
  rig.start();
  fill();
  ASSERT_TRUE(rig.checkpoint());
  const auto page = pattern(4096, 99);
  for (uint64_t i = 1; i <= kChunks; ++i) {
    ASSERT_TRUE(rig.write(chunk_id(i), 8192, page));
    if (i % 7 == 0) ASSERT_TRUE(rig.checkpoint());
  }
  ASSERT_TRUE(rig.remove(chunk_id(3)));
  rig.crash();
  rig.open();
  for (uint64_t i = 1; i <= kChunks; ++i) {
    if (i == 3) continue;
    auto expected = content(i);
    std::ranges::copy(page, expected.begin() + 8192);
    EXPECT_EQ(rig.read(chunk_id(i)), expected) << i;
  }
  EXPECT_EQ(rig.read(chunk_id(3)).code(), Errc::not_found);
  EXPECT_TRUE(rig.check_space());
}

// The chunk can't be read or changed, nothing has happened to it, and others aren't concerned.
TEST_F(SlotCacheTest, SaysWhenTheStoreCantGiveThem) {
  rig.start();
  fill();
  ASSERT_TRUE(rig.checkpoint());
  rig.reopen();
  ASSERT_TRUE(rig.read(chunk_id(1)));
  const Index last = rig.shard->last_index(GroupId(1));
  rig.store->set_fault_hook([](kv::MemoryStore::Operation operation) {
    return operation == kv::MemoryStore::Operation::get ? Errc::io_error : Errc::ok;
  });
  const auto read = rig.read(chunk_id(2));
  ASSERT_EQ(read.code(), Errc::io_error);
  EXPECT_NE(read.error().message().find(chunk_id(2).to_string()), std::string::npos);
  EXPECT_EQ(rig.write(chunk_id(2), 0, content(2)).code(), Errc::io_error);
  EXPECT_EQ(rig.shard->last_index(GroupId(1)), last);
  EXPECT_TRUE(rig.write(chunk_id(1000), 0, content(7)));
  rig.store->set_fault_hook({});
  check_all();
}

TEST(SlotCacheLimit, HoldsWhileMapsChangeAndWhileMostAreCold) {
  constexpr uint64_t kLimit = 256 * 1024;
  constexpr uint64_t kClones = 1200;
  Rig rig({.shard = {.map_bytes = kLimit}, .starts_conversions = true});
  rig.start();
  ASSERT_TRUE(rig.write(chunk_id(0), 0, pattern(size_t{16} * kUnitBytes, 1)));
  for (uint64_t i = 1; i <= kClones; ++i) {
    Entry clone = Rig::simple_entry(EntryKind::chunk_clone, chunk_id(i));
    clone.source = chunk_id(0);
    ASSERT_TRUE(rig.run(std::move(clone)));
    if (i % 16 == 0) ASSERT_LE(rig.counter("engine_map_bytes"), kLimit + kLimit / 8);
  }
  rig.reopen();
  for (uint64_t i = kClones; i > kClones / 2; --i) {
    ASSERT_TRUE(rig.read(chunk_id(i), 0, 1));
    if (i % 16 == 0) ASSERT_LE(rig.counter("engine_map_bytes"), kLimit);
  }
}

TEST(SlotCacheLimit, ChangesWaitForASlowCheckpoint) {
  Rig rig({.shard = {.map_bytes = 0}});
  rig.store = std::make_unique<kv::MemoryStore>(rig.loop, kv::MemoryStore::Latency{microseconds(50), seconds(20)});
  rig.start();
  for (uint64_t i = 1; i <= 600; ++i) {
    ASSERT_TRUE(rig.run(Rig::simple_entry(EntryKind::chunk_zero, chunk_id(i), 0, kPageBytes)));
    if (i % 16 == 0) ASSERT_LE(rig.counter("engine_map_bytes"), 80'000U);
  }
}

}  // namespace
}  // namespace cairn::engine
