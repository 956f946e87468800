#include "engine/maps/version_finder.h"

#include <gtest/gtest.h>

#include "base/rng.h"
#include "engine/testing/test_loop.h"
#include "reactor/scope.h"

namespace cairn::engine::test {
namespace {

struct VersionFinderTest : ::testing::Test {
  static ChunkId id(uint32_t version, uint32_t number, uint64_t family = 1) {
    return VersionedId{uint64_t{0xff} << 56 | family, 0, number}.in(version);
  }
  // As in a file system, the first version has all chunks, and each copy of one has a version of its own.
  void add_reflinks(uint32_t count) {
    for (uint32_t number = 0; number < count; ++number) {
      (void)chunks[id(1, number)];
      (void)chunks[id(number + 10, number)];
    }
  }
  std::vector<ChunkId> find(VersionFinder& finder, VersionQuery query) {
    return loop.run(&VersionFinder::find, &finder, query);
  }

  StepLoop loop{1};
  ChunkMap chunks;
};

TEST_F(VersionFinderTest, SearchingForEveryChunkTakesLinearTimeAndLeavesNoTable) {
  constexpr uint32_t kCount = 4000;
  add_reflinks(kCount);
  VersionFinder finder(loop, chunks);
  for (uint32_t number = 0; number < kCount; ++number)
    ASSERT_TRUE(find(finder, {.chunk = id(1, number)}) == (std::vector{id(1, number), id(number + 10, number)}));
  EXPECT_LT(finder.lookups(), 5 * kCount);
  EXPECT_LT(finder.entries(), kCount * 3 / 2);
  loop.run_for(seconds(61));
  EXPECT_EQ(finder.entries(), 0U);
}

TEST_F(VersionFinderTest, FindsAVersionThatIsCreatedBehindTheSearch) {
  add_reflinks(1000);
  VersionFinder finder(loop, chunks, 0);
  std::vector<ChunkId> found;
  Scope scope(loop);
  scope.spawn(
      +[](VersionFinder* in, std::vector<ChunkId>* out) -> Task<void> {
        *out = co_await in->find({.chunk = id(1, 999)});
      },
      &finder, &found);
  loop.run_until([&] { return finder.lookups() > 0; });
  (void)chunks[id(2, 999)];
  chunks.erase(id(1009, 999));
  loop.run_until([&] { return scope.running() == 0; });
  EXPECT_TRUE(found == (std::vector{id(1, 999), id(2, 999)}));
}

TEST_F(VersionFinderTest, AgreesWithLookupsWhileChunksChangeAndTablesOverflow) {
  constexpr uint32_t kVersions = 200;
  SeededRng rng(1);
  const auto below = [&rng](uint32_t limit) { return static_cast<uint32_t>(rng.below(limit)); };
  const auto any_id = [&] { return id(1 + below(kVersions), below(20), below(2)); };
  for (const size_t max_entries : {size_t{400}, VersionFinder::kMaxEntries}) {
    VersionFinder finder(loop, chunks, max_entries);
    for (int round = 0; round < 1500; ++round) {
      chunks[any_id()].group = GroupId(below(2));
      chunks.erase(any_id());
      const VersionQuery query{.chunk = any_id(),
                               .group = GroupId(1),
                               .after = below(50),
                               .until = below(kVersions + 50),
                               .limit = 1 + below(20)};
      std::vector<ChunkId> expected;
      for (uint32_t version = query.after + 1; version <= query.until && expected.size() < query.limit; ++version) {
        const ChunkId chunk = VersionedId::of(query.chunk).in(version);
        if (const auto stat = chunks.stat(chunk); stat && stat->group == query.group) expected.push_back(chunk);
      }
      ASSERT_TRUE(find(finder, query) == expected) << round;
      ASSERT_LE(finder.entries(), max_entries);
    }
  }
}

}  // namespace
}  // namespace cairn::engine::test
