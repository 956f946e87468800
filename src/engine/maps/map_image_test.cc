#include "engine/maps/map_image.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "engine/maps/chunk_record.h"
#include "engine/maps/stored_maps.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

// Drives an image as the applier and the checkpointer do, and compares the store with the maps at begin().
class MapImageModel : public ::testing::Test {
 protected:
  static constexpr uint32_t kModelChunks = 12;
  static constexpr uint32_t kModelUnits = 256;

  MapImageModel() { image.allow_deltas(); }

  void remap(ChunkId id, uint32_t slot) {
    image.before_change(id, SlotMask{1} << slot);
    chunks[id].slot(slot) = {.unit = Unit(static_cast<uint32_t>(rng.below(kModelUnits))), .present = 1};
  }
  void overwrite(ChunkId id, uint32_t slot) {
    image.before_overwrite(id, chunks[id], SlotMask{1} << slot);
    ++chunks[id].slot(slot).crc[0];
    ++chunks[id].last_change;
  }
  void change_some() {
    for (uint64_t left = rng.below(4); left > 0; --left) {
      const ChunkId id = test::chunk_id(rng.below(kModelChunks));
      const auto slot = static_cast<uint32_t>(rng.below(6));
      const UnitSlot* old = chunks.contains(id) ? chunks[id].find_slot(slot) : nullptr;
      changed.insert(id);
      if (old == nullptr || !old->mapped() || rng.chance(1, 8)) {
        remap(id, slot);
      } else if (rng.chance(1, 12)) {
        image.before_change(id);
        chunks.erase(id);
      } else {
        overwrite(id, slot);
      }
    }
    std::set<ChunkId> unsaved = changed;
    unsaved.insert(saving.begin(), saving.end());
    EXPECT_EQ(image.held(), unsaved.size());
    for (uint32_t i = 0; i < kModelChunks; ++i) {
      EXPECT_EQ(image.holds(test::chunk_id(i)), unsaved.contains(test::chunk_id(i)));
    }
  }
  // Returns false after a simulated failure of the store.
  bool write_parts() {
    std::vector<ChunkId> order;
    for (;;) {
      change_some();
      MapImage::Part part = image.next(100);
      change_some();
      if (rng.chance(1, 20)) return false;
      if (part.empty()) break;
      for (const MapUpdate& update : part.updates) order.push_back(update.id);
      EXPECT_TRUE(index.write(part.records, part.updates));
      image.stored(std::move(part));
    }
    EXPECT_TRUE(std::ranges::equal(order, saving));
    return true;
  }
  void expect_stored(const ChunkMap::Resident& expected) {
    std::map<Unit, uint32_t> references;
    for (const auto& [id, chunk] : expected) {
      StoredMap map{.id = id, .record = store.contents().at(chunk_key(id))};
      if (store.contents().contains(delta_key(id))) map.delta = store.contents().at(delta_key(id));
      EXPECT_EQ(encode_chunk(map.decode(kModelUnits).value()), encode_chunk(chunk));
      EXPECT_EQ(chunks.index().find(id), MapUpdate::of(id, chunk, map.delta.has_value()).entry);
      for (const Unit unit : chunk.units()) ++references[unit];
    }
    EXPECT_EQ(store.contents().size(), expected.size() + chunks.index().deltas() + 1);  // with the chunk count
    EXPECT_EQ(index.references().nonzero(), references.size());
    for (const auto& [unit, count] : references) EXPECT_EQ(index.references().get(unit), count);
  }

  SeededRng rng{1};
  Splits splits;
  ChunkMap chunks{&splits};
  kv::MemoryStore store;
  StoredIndex index{store, chunks.index(), splits, kModelUnits};
  MapImage image{chunks};
  std::set<ChunkId> changed;
  std::set<ChunkId> saving;
};

TEST_F(MapImageModel, StoresTheCutInOrderWhileChunksChangeAndWritesFail) {
  uint64_t deltas = 0;
  for (int round = 0; round < 1000 && !HasFailure(); ++round) {
    while (changed.empty()) change_some();
    const ChunkMap::Resident cut = chunks.resident();
    image.begin();
    saving = std::exchange(changed, {});
    if (write_parts()) {
      image.end();
      expect_stored(cut);
    } else {
      image.abort();
      changed.merge(saving);
    }
    saving.clear();
    deltas += chunks.index().deltas();
  }
  EXPECT_GT(deltas, 1000U);
}

TEST(ChunkSlots, NeverTakeMoreMemoryThanAFullChunk) {
  Chunk grown;
  for (const uint32_t slot : {40, 63}) grown.slot(slot).present = 1;
  Chunk full;
  full.slot(63).present = 1;
  EXPECT_EQ(grown.slots.memory_bytes(), full.slots.memory_bytes());
}

}  // namespace
}  // namespace cairn::engine
