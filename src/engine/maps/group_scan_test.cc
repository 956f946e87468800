#include "engine/maps/group_scan.h"

#include <gtest/gtest.h>

#include <bit>
#include <map>

#include "base/rng.h"
#include "engine/maps/chunk_map.h"

namespace cairn::engine {
namespace {

ChunkId scanned_id(uint64_t number) {
  return std::bit_cast<ChunkId>(std::array<uint64_t, 2>{1, std::byteswap(number)});
}

// A hundred groups share the ids evenly. Another one has three, and has had many more.
size_t cost_of_listing_a_small_group(uint32_t ids) {
  constexpr GroupId kSmall{100};
  ChunkIndex index;
  const auto put = [&index](uint32_t number, GroupId group) {
    (void)index.exchange(scanned_id(number), IndexEntry{.id = scanned_id(number), .group = group});
  };
  for (uint32_t i = 0; i < ids; ++i) put(i, GroupId(i % 101));
  (void)index.seal();
  for (uint32_t i = kSmall.value; i < ids; i += 101) (void)index.exchange(scanned_id(i), std::nullopt);
  for (uint32_t i = 1; i <= 3; ++i) put(ids / 4 * i, kSmall);
  (void)index.seal();
  EXPECT_LT(index.directory().memory_bytes(), ids);
  const GroupScanStep step = scan_group(index, Splits(), {.group = kSmall});
  EXPECT_EQ(step.entries.size(), 3U);
  EXPECT_TRUE(step.reached == kMaxChunkId);
  return step.cost;
}

TEST(GroupScanTest, ASmallGroupCostsAboutTheSameOnAShardOfTenTimesTheSize) {
  EXPECT_LT(cost_of_listing_a_small_group(120'000), cost_of_listing_a_small_group(12'000) * 5 / 4);
}

TEST(GroupScanTest, GroupsThatSplitAtWindowsSkipEachOthersEntries) {
  constexpr Window kWindows = 16;
  constexpr uint32_t kIdsPerWindow = 3000;
  ChunkIndex index;
  Splits splits;
  for (Window window = 0; window < kWindows; ++window) {
    const uint64_t family = uint64_t{0xff} << 56 | kNarrowFamilyMark | uint64_t{window} << kWindowShiftInFamily;
    for (uint64_t number = 0; number < kIdsPerWindow; ++number) {
      const auto id = std::bit_cast<ChunkId>(std::array<Be64, 2>{family, kNarrowNumberMark | number});
      (void)index.exchange(id, IndexEntry{.id = id, .group = GroupId(0)});
    }
    // The splits halve the windows again and again.
    if (window > 0) splits.add(GroupId(window & (window - 1U)), GroupId(window), range_of_window(window).first);
  }
  (void)index.seal();
  for (uint32_t group = 0; group < kWindows; ++group) {
    const GroupScanStep step = scan_group(index, splits, {.group = GroupId(group)});
    EXPECT_EQ(step.entries.size(), kIdsPerWindow);
    EXPECT_TRUE(step.reached == kMaxChunkId);
    EXPECT_LT(step.cost, 3 * kIdsPerWindow);
  }
}

void expect_listing(const ChunkMap& chunks, const std::map<ChunkId, GroupId>& owners, GroupScan scan) {
  std::vector<ChunkId> expected;
  for (const auto& [id, owner] : owners) {
    if (owner == scan.group && *scan.after < id && id <= scan.until) expected.push_back(id);
  }
  std::vector<ChunkId> listed;
  while (scan.after != scan.until) {
    const ListStep step = chunks.list_group(scan.group, *scan.after, scan.until, scan.limit);
    ASSERT_LE(step.ids.size(), scan.limit);
    listed.insert(listed.end(), step.ids.begin(), step.ids.end());
    scan.after = step.reached;
  }
  ASSERT_TRUE(listed == expected) << "group " << scan.group.value;
}

TEST(GroupScanTest, AgreesWithLookupsAfterSplitsAndUnsavedChanges) {
  constexpr uint64_t kIds = 20'000;
  SeededRng rng(3);
  Splits splits;
  splits.add(GroupId(0), GroupId(20), 1U << 31);
  splits.add(GroupId(20), GroupId(21), 3U << 30);
  ChunkMap chunks(&splits);
  // Each group is half as large as the one before.
  const auto any_group = [&rng] { return GroupId(static_cast<uint32_t>(std::countr_zero(rng.next()))); };
  for (const uint64_t percent : {90, 3, 60, 0}) {
    for (uint64_t i = 0; i < kIds; ++i) {
      const bool overflows = percent == 90 && i < 1000;
      const IndexEntry entry{.id = scanned_id(i),
                             .group = overflows ? GroupId(static_cast<uint32_t>(i)) : any_group(),
                             .size = static_cast<uint32_t>(rng.below(2)) * kChunkBytes,
                             .last_change = Index(rng.next() >> rng.below(64)),
                             .units = {.references = rng.below(3), .hash = static_cast<uint16_t>(rng.next())}};
      (void)chunks.index().exchange(entry.id, rng.below(100) < percent ? std::optional(entry) : std::nullopt);
    }
    (void)chunks.index().seal();
    for (const IndexEntry& entry : scan_group(chunks.index(), splits, {.group = GroupId(3)}).entries) {
      ASSERT_TRUE(chunks.index().find(entry.id) == entry);
    }
    for (int i = 0; i < 1000; ++i) {
      chunks[scanned_id(rng.below(kIds))].group = any_group();
      chunks.erase(scanned_id(rng.below(kIds)));
    }
    std::map<ChunkId, GroupId> owners;
    for (auto id = chunks.next_after(std::nullopt); id; id = chunks.next_after(id))
      owners[*id] = chunks.stat(*id)->group;
    for (const uint32_t group : {0, 1, 6, 10, 12, 20, 21, 700}) {
      expect_listing(chunks, owners, {.group = GroupId(group), .after = ChunkId{}});
      expect_listing(chunks, owners,
                     {.group = GroupId(group),
                      .after = scanned_id(rng.below(kIds / 2)),
                      .until = scanned_id(rng.below(kIds)),
                      .limit = 1 + rng.below(50)});
    }
  }
  EXPECT_EQ(chunks.index().directory().memory_bytes(), GroupDirectory().memory_bytes());
}

}  // namespace
}  // namespace cairn::engine
