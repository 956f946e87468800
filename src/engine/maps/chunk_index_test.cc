#include "engine/maps/chunk_index.h"

#include <gtest/gtest.h>

#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

TEST(ChunkIndexTest, AgreesWithAMapAndReportsEveryChangedPage) {
  SeededRng rng(1);
  ChunkIndex index;
  std::map<ChunkId, IndexEntry> model;
  ChunkIndex::Pages saved;
  const auto any_id = [&] { return test::chunk_id(rng.below(600) * 0x10101); };
  for (int round = 0; round < 400; ++round) {
    const bool grows = round / 100 % 2 == 0;
    for (uint64_t i = rng.below(80); i > 0; --i) {
      const ChunkId id = any_id();
      const IndexEntry entry{.id = id,
                             .group = GroupId(static_cast<uint32_t>(rng.next())),
                             .size = static_cast<uint32_t>(rng.below(2)) * kChunkBytes,
                             .last_change = Index(rng.next() >> rng.below(64)),
                             .units = {.references = rng.below(3), .hash = static_cast<uint16_t>(rng.next())},
                             .is_scattered = rng.chance(1, 50),
                             .has_delta = rng.chance(1, 2)};
      ASSERT_EQ(index.exchange(id, grows ? std::optional(entry) : std::nullopt).has_value(), model.erase(id) > 0);
      if (grows) model[id] = entry;
    }
    for (const ChunkId key : index.seal()) {
      saved.erase(key);
      if (index.pages().contains(key)) saved[key] = index.pages().at(key);
    }
    ASSERT_TRUE(saved == index.pages());
    ASSERT_EQ(index.size(), model.size());
    ASSERT_LE(saved.size(), model.size() / (kMaxIndexPageEntries / 4) + 1);
    const ChunkId id = any_id();
    ASSERT_EQ(index.find(id), model.contains(id) ? std::optional(model[id]) : std::nullopt);
    auto next = model.upper_bound(id);
    ASSERT_EQ(index.next_after(id), next != model.end() ? std::optional(next->second) : std::nullopt);
    while (next != model.end() && !next->second.is_scattered) ++next;
    ASSERT_EQ(index.next_scattered(id), next != model.end() ? std::optional(next->first) : std::nullopt);
  }
}

TEST(ChunkIndexTest, AFragmentTakesAtMostTwentyBytes) {
  SeededRng rng(2);
  ChunkIndex index;
  for (uint64_t object = 0; object < 5000; ++object) {
    ChunkId id = test::chunk_id((object * 100 + rng.below(100)) << 32 | rng.below(100));
    id.bytes[12] = static_cast<uint8_t>(rng.below(11));
    (void)index.exchange(id, IndexEntry{.id = id,
                                        .group = GroupId(static_cast<uint32_t>(rng.below(10'000))),
                                        .size = kChunkBytes / 4,
                                        .last_change = Index(rng.below(100'000'000)),
                                        .units = {.references = 16}});
    if (object % 8 == 7) (void)index.seal();
  }
  EXPECT_LE(index.memory_bytes(), 20 * index.size());
}

}  // namespace
}  // namespace cairn::engine
