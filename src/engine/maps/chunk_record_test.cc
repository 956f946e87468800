#include "engine/maps/chunk_record.h"

#include <gtest/gtest.h>

#include <set>

#include "base/rng.h"
#include "engine/maps/map_image.h"
#include "engine/sealed_block.h"

namespace cairn::engine {
namespace {

Chunk sample() {
  Chunk chunk;
  chunk.group = GroupId(9);
  chunk.size = 300000;
  chunk.last_change = Index(1234);
  for (const uint32_t index : {0u, 2u, 4u}) {
    UnitSlot& slot = chunk.slot(index);
    slot.unit = Unit(10 + index);
    slot.present = index == 4 ? 0x0fff : 0x8001;
    slot.lost = index == 2 ? 0x0010 : 0;
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      if (slot.is_present(page)) slot.crc[page] = index * 100 + page;
    }
  }
  return chunk;
}

TEST(ChunkRecordTest, ComesBackAsItWas) {
  const Chunk chunk = sample();
  const auto back = decode_chunk(encode_chunk(chunk), 100);
  ASSERT_TRUE(back);
  EXPECT_EQ(back->group, chunk.group);
  EXPECT_EQ(back->size, chunk.size);
  EXPECT_EQ(back->last_change, chunk.last_change);
  ASSERT_EQ(back->slots.size(), chunk.slots.size());
  for (size_t i = 0; i < chunk.slots.size(); ++i) {
    EXPECT_EQ(back->slots[i].unit, chunk.slots[i].unit);
    EXPECT_EQ(back->slots[i].present, chunk.slots[i].present);
    EXPECT_EQ(back->slots[i].lost, chunk.slots[i].lost);
    EXPECT_EQ(back->slots[i].crc, chunk.slots[i].crc);
  }
}

TEST(ChunkRecordTest, PagesInSeveralUnitsComeBack) {
  Chunk chunk = sample();
  chunk.slots.change().inherited = {{Unit(50), 0x00f0, 4}, {Unit(51), 0x0100, 4}, {Unit(50), 0x8000, 0}};
  const auto back = decode_chunk(encode_chunk(chunk), 100);
  ASSERT_TRUE(back);
  for (const uint32_t page : {0u, 15u, 64u, 68u, 71u, 72u, 75u}) {
    EXPECT_EQ(back->home(page), chunk.home(page)) << page;
    EXPECT_EQ(back->slots[page / kPagesPerUnit].crc, chunk.slots[page / kPagesPerUnit].crc);
  }
  EXPECT_EQ(back->home(68), home_page(Unit(50), 4));
  EXPECT_EQ(back->slots.inherited().size(), 3u);
}

// What the first release wrote, byte by byte.
TEST(ChunkRecordTest, ReadsVersion1) {
  std::string value;
  const auto put = [&value](uint64_t number, int bytes) {
    for (int i = 0; i < bytes; ++i) value.push_back(static_cast<char>(number >> 8 * i));
  };
  put(1, 2);           // version
  put(1, 2);           // slots
  put(0x8a429ff9, 4);  // CRC
  put(9, 4);           // group
  put(70'000, 4);      // size
  put(1234, 8);        // last change
  put(1, 1);           // the chunk's second unit
  put(0, 1);
  put(0x0003, 2);  // present
  put(0x0004, 2);  // lost
  put(0, 2);
  put(77, 4);  // unit
  put(0x11111111, 4);
  put(0x22222222, 4);
  const auto chunk = decode_chunk(value, 100);
  ASSERT_TRUE(chunk) << chunk.error().message() << std::hex << crc_without_field(std::as_bytes(std::span(value)), 4);
  EXPECT_EQ(chunk->group, GroupId(9));
  EXPECT_EQ(chunk->size, 70'000u);
  EXPECT_EQ(chunk->home(17), home_page(Unit(77), 1));
  EXPECT_TRUE(chunk->slots[1].is_lost(2));
  EXPECT_EQ(chunk->slots[1].crc[1], 0x22222222u);
  EXPECT_EQ(encode_chunk(*chunk), value) << "and this one writes the same";
}

TEST(ChunkRecordTest, EveryFlippedBitAndEveryCutIsFound) {
  const std::string value = encode_chunk(sample());
  for (size_t bit = 0; bit < value.size() * 8; ++bit) {
    std::string broken = value;
    broken[bit / 8] = static_cast<char>(broken[bit / 8] ^ (1 << bit % 8));
    EXPECT_FALSE(decode_chunk(broken, 100)) << bit;
  }
  for (size_t size = 0; size < value.size(); ++size) EXPECT_FALSE(decode_chunk(value.substr(0, size), 100));
  EXPECT_FALSE(decode_chunk(value + "x", 100));
  EXPECT_FALSE(decode_chunk(value, 14)) << "a unit beyond the shard";
}

TEST(ChunkRecordTest, KeysSortAndParse) {
  ChunkId a;
  ChunkId b;
  a.bytes[15] = 1;
  b.bytes[0] = 1;
  EXPECT_LT(chunk_key(a), chunk_key(b));
  EXPECT_EQ(parse_chunk_key(chunk_key(b)), b);
  EXPECT_FALSE(parse_chunk_key(chunk_key(b) + "x"));
  EXPECT_LT(mark_key(KeySpace::kv_mark, GroupId(255)), mark_key(KeySpace::kv_mark, GroupId(256)));
  EXPECT_EQ(parse_mark_key(KeySpace::kv_mark, mark_key(KeySpace::kv_mark, GroupId(70000))), GroupId(70000));
  EXPECT_FALSE(parse_mark_key(KeySpace::group_mark, mark_key(KeySpace::kv_mark, GroupId(1))));
  for (const Term term : {Term(1), Term(7)}) {
    const auto mark = decode_mark(encode_mark({.index = Index(99), .term = term}));
    ASSERT_TRUE(mark);
    EXPECT_EQ(mark->index, Index(99));
    EXPECT_EQ(mark->term, term);
  }
  // As releases before several replicas wrote it.
  EXPECT_EQ(encode_mark({.index = Index(99)}).size(), 16u);
  EXPECT_EQ(decode_group_state(encode_group_state("vote")).value(), "vote");
  const auto identity = decode_identity(encode_identity({.device = a, .shard = 4, .checkpoint = 6}));
  ASSERT_TRUE(identity);
  EXPECT_EQ(identity->device, a);
  EXPECT_EQ(identity->shard, 4u);
  EXPECT_EQ(identity->checkpoint, 6u);
}

TEST(MapImageTest, IsTheMapAsItWas) {
  ChunkMap chunks;
  MapImage image(chunks);
  const auto id = [](uint8_t n) { return ChunkId{{n}}; };
  const auto set = [&](uint8_t n, uint32_t size) {
    image.before_change(id(n));
    chunks[id(n)].size = size;
  };
  for (uint8_t n = 1; n <= 5; ++n) set(n, n);
  image.begin();
  // Changes after the beginning don't show, whether their chunk was encoded before or after.
  set(2, 222);
  image.before_change(id(3));
  chunks.erase(id(3));
  set(6, 6);
  std::map<std::string, std::optional<std::string>> store;
  for (;;) {
    const auto part = image.next(1).records;
    if (part.empty()) break;
    for (const auto& mutation : part) store[mutation.key] = mutation.value;
    set(5, 555);
  }
  ASSERT_EQ(store.size(), 5u);
  for (uint8_t n = 1; n <= 5; ++n) {
    const auto& value = store.at(chunk_key(id(n)));
    ASSERT_TRUE(value.has_value());
    EXPECT_EQ(decode_chunk(*value, 1)->size, n);
  }
  image.end();
  // The next image holds exactly what changed since.
  image.begin();
  std::vector<std::string> keys;
  for (auto part = image.next(1 << 20).records; !part.empty(); part = image.next(1 << 20).records) {
    for (const auto& mutation : part) {
      keys.push_back(mutation.key);
      if (mutation.key == chunk_key(id(3))) {
        EXPECT_FALSE(mutation.value.has_value());
      }
    }
  }
  EXPECT_EQ(keys, (std::vector{chunk_key(id(2)), chunk_key(id(3)), chunk_key(id(5)), chunk_key(id(6))}));
  // A failed checkpoint forgets nothing.
  image.abort();
  EXPECT_EQ(image.changes(), 4u);
}

// A replay that finds the source as it became later would make another clone.
TEST(MapImageTest, ASourceIsWrittenTogetherWithItsClones) {
  ChunkMap chunks;
  MapImage image(chunks);
  const auto id = [](uint8_t n) { return ChunkId{{n}}; };
  const auto set = [&](uint8_t n) {
    image.before_change(id(n));
    chunks[id(n)].size = n;
  };
  for (uint8_t n = 1; n <= 9; ++n) set(n);
  image.before_clone(id(2), id(7));
  set(7);
  image.before_clone(id(7), id(4));
  set(4);
  const auto keys_of = [](const std::vector<kv::Mutation>& part) {
    std::set<std::string> keys;
    for (const auto& mutation : part) keys.insert(mutation.key);
    return keys;
  };
  const std::set<std::string> family = {chunk_key(id(2)), chunk_key(id(7)), chunk_key(id(4))};
  for (int round = 0; round < 2; ++round) {  // the second time after a checkpoint that failed
    image.begin();
    EXPECT_EQ(keys_of(image.next(1).records), std::set{chunk_key(id(1))});
    if (round == 0) {
      EXPECT_EQ(keys_of(image.next(1).records), family);
      image.abort();
      continue;
    }
    set(2);  // is encoded early, and they are with it
    EXPECT_EQ(keys_of(image.next(1).records), family);
  }
  while (!image.next(1).empty()) continue;
  image.end();
}

// The store takes a part at once, and reads and writes wait meanwhile.
TEST(MapImageTest, WhatWasEncodedEarlyComesInPartsToo) {
  ChunkMap chunks;
  MapImage image(chunks);
  const auto change_all = [&] {
    for (uint8_t n = 1; n <= 100; ++n) {
      const ChunkId id{{n}};
      image.before_change(id);
      chunks[id].size = n;
    }
  };
  change_all();
  image.begin();
  change_all();
  size_t found = 0;
  for (auto part = image.next(1); !part.empty(); part = image.next(1)) {
    EXPECT_EQ(part.records.size(), 1u);
    found += part.records.size();
  }
  EXPECT_EQ(found, 100u);
  image.end();
}

}  // namespace
}  // namespace cairn::engine
