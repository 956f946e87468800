#include <gtest/gtest.h>

#include <algorithm>

#include "base/units.h"
#include "engine/placement_hash.h"
#include "engine/scrub/repaired_units.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

// All versions of a chunk share one unit, whose first page is corrupt.
class SharedRepairTest : public ::testing::Test {
 protected:
  static constexpr uint8_t kVersions = 6;

  void SetUp() override {
    rig.start();
    ASSERT_TRUE(rig.write(version(1), 0, content));
    for (uint8_t number = 2; number <= kVersions; ++number) {
      Entry entry = test::Rig::simple_entry(EntryKind::chunk_clone, version(number));
      entry.source = version(1);
      ASSERT_TRUE(rig.run(std::move(entry)));
    }
    ASSERT_TRUE(rig.checkpoint());
    rig.device->rot(offset_of(1));
  }
  static ChunkId version(uint8_t number) {
    ChunkId id = test::chunk_id(1);
    id.bytes[0] = kFirstVersionedTag;
    id.bytes[11] = number;
    return id;
  }
  uint64_t offset_of(uint8_t number) {
    const Unit unit(rig.loop.run(&Shard::units, rig.shard.get(), version(number)).front());
    return ShardLayout::of(rig.extent)->unit_offset(unit);
  }
  void repair(uint8_t first, uint8_t last, uint32_t page = 0) {
    const auto bytes = std::span(content).subspan(size_t{page} * kPageBytes, kPageBytes);
    const OfferedPages pages{{page, rig.payload(bytes).slices().front()}};
    for (uint8_t number = first; number <= last; ++number)
      EXPECT_TRUE(rig.loop.run(&Shard::repair, rig.shard.get(), version(number), pages, CancelToken()));
  }
  void expect_after_crash(uint8_t first_intact, uint64_t units) {
    EXPECT_TRUE(rig.check_space());
    rig.crash();
    rig.open();
    EXPECT_EQ(rig.shard->stored_bytes(GroupId(1)), units * kUnitBytes);
    for (uint8_t number = first_intact; number <= kVersions; ++number) EXPECT_EQ(rig.read(version(number)), content);
  }

  const std::vector<std::byte> content = test::pattern(kUnitBytes, 1);
  test::Rig rig{{.shard_bytes = 22 * kMiB, .pool_bytes = 16 * kMiB, .shard = {.cache_bytes = 0}}};
};

TEST_F(SharedRepairTest, TheVersionsShareOneUnitAgain) {
  repair(1, kVersions);
  expect_after_crash(1, 1);
}

TEST_F(SharedRepairTest, PartialRepairsShareToo) {
  rig.device->rot(offset_of(1) + kPageBytes);
  repair(1, kVersions);
  EXPECT_EQ(rig.shard->stored_bytes(GroupId(1)), 2 * kUnitBytes);
  repair(1, kVersions, 1);
  expect_after_crash(1, 1);
}

TEST_F(SharedRepairTest, AWriteDoesNotReachTheOtherUsersOfTheReplacement) {
  repair(1, 2);
  ASSERT_TRUE(rig.write(version(1), kPageBytes, test::pattern(kPageBytes, 2)));
  repair(3, kVersions);
  expect_after_crash(2, 2);
}

TEST_F(SharedRepairTest, AReplacementWithPendingWriteBackIsNotShared) {
  repair(1, 1);
  ASSERT_TRUE(rig.write(version(1), kPageBytes, test::pattern(kPageBytes, 2)));
  repair(2, kVersions);
  expect_after_crash(2, 2);
}

TEST_F(SharedRepairTest, ACorruptReplacementIsNotShared) {
  repair(1, 1);
  rig.device->rot(offset_of(1) + kPageBytes);
  repair(2, kVersions);
  expect_after_crash(2, 2);
}

TEST_F(SharedRepairTest, AFreedReplacementIsNotShared) {
  repair(1, 1);
  ASSERT_TRUE(rig.remove(version(1)));
  repair(2, kVersions);
  expect_after_crash(2, 1);
}

TEST(RepairedUnitsTest, AReplacementThatAWriteHasReusedIsNotOffered) {
  RepairedUnits repaired;
  repaired.add(Unit(1), {test::chunk_id(1), 0, Unit(2)});
  repaired.note_reuse(Unit(3));
  EXPECT_TRUE(repaired.find(Unit(1)));
  repaired.note_reuse(Unit(2));
  EXPECT_FALSE(repaired.find(Unit(1)));
}

}  // namespace
}  // namespace cairn::engine
