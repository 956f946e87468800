// A device drops the write of a page that its checksum can't tell from the older one.
#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "base/crc32c.h"
#include "engine/maps/fingerprints.h"
#include "engine/repair_source.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

class DroppedWriteTest : public testing::Test {
 protected:
  DroppedWriteTest() {
    rig.start();
    rig.shard->allow_fingerprints();
  }

  // Each page ends in its own CRC32C, under a seed that the engine does not know.
  static std::vector<std::byte> sealed_pages(uint64_t version, size_t pages = 1) {
    std::vector<std::byte> bytes = test::pattern(pages * kPageBytes, version);
    for (size_t end = kPageBytes; end <= bytes.size(); end += kPageBytes) {
      const uint32_t crc = crc32c(&bytes[end - kPageBytes], kPageBytes - 4, 0x1234);
      for (size_t i = 0; i < 4; ++i) bytes[end - 4 + i] = static_cast<std::byte>(crc >> (8 * i));
    }
    return bytes;
  }

  // Closes the shard, puts `older` wherever `newer` is, and opens it again.
  void revert(const std::vector<std::byte>& newer, const std::vector<std::byte>& older) {
    rig.close();
    open_with(newer, older);
  }

  void open_with(const std::vector<std::byte>& newer, const std::vector<std::byte>& older) {
    while (const auto found = std::ranges::search(*rig.contents, newer)) std::ranges::copy(older, found.begin());
    rig.open();
    rig.shard->allow_fingerprints();
  }

  const ChunkId chunk = test::chunk_id(1);
  test::Rig rig;
};

TEST_F(DroppedWriteTest, FailsTheReadOfASmallWrite) {
  for (uint64_t version = 1; version <= 3; ++version) {
    ASSERT_TRUE(rig.write(chunk, 0, sealed_pages(version, 2)));
    ASSERT_TRUE(rig.checkpoint());
  }
  ASSERT_TRUE(rig.write(chunk, kPageBytes, sealed_pages(4)));
  revert(sealed_pages(4), sealed_pages(5));
  EXPECT_TRUE(rig.read(chunk, 0, kPageBytes));
  EXPECT_EQ(rig.read(chunk, kPageBytes, kPageBytes).code(), Errc::corrupt);
  ASSERT_TRUE(rig.write(chunk, kPageBytes, sealed_pages(6)));
  rig.reopen();
  EXPECT_TRUE(rig.read(chunk, kPageBytes, kPageBytes).value() == sealed_pages(6));
}

TEST_F(DroppedWriteTest, FailsTheReadOfALargeWrite) {
  for (uint64_t version = 1; version <= 2; ++version) ASSERT_TRUE(rig.write(chunk, 0, sealed_pages(version, 16)));
  revert(sealed_pages(2, 16), sealed_pages(1, 16));
  EXPECT_EQ(rig.read(chunk).code(), Errc::corrupt);
}

TEST_F(DroppedWriteTest, IsFoundIfThePayloadHasLeftMemoryBeforeItWasApplied) {
  // Two pages go into the journal, and sixteen into a unit.
  constexpr uint32_t kOffset = 14 * kPageBytes;
  ASSERT_TRUE(rig.write(chunk, kOffset, sealed_pages(1, 18)));
  Entry entry = rig.write_entry(chunk, kOffset, sealed_pages(2, 18));
  const GroupId group = entry.group;
  auto permit = rig.loop.run([&] { return rig.shard->admit(entry, mem::Purpose::client); });
  const Index index = entry.index = rig.take_index(group);
  ASSERT_TRUE(rig.loop.run([&] { return rig.shard->append(std::move(entry), *std::move(permit)); }));
  std::vector<mem::Buf> all_memory;
  while (auto buffer = rig.pool->try_alloc(kUnitBytes, mem::Purpose::internal))
    all_memory.push_back(*std::move(buffer));
  all_memory.clear();
  rig.shard->apply(group, index);
  ASSERT_TRUE(rig.checkpoint());
  EXPECT_TRUE(rig.read(chunk, kOffset, 18 * kPageBytes).value() == sealed_pages(2, 18));
  const std::vector<std::byte> written = sealed_pages(2, 18);
  for (const uint32_t page : {1, 17}) {
    const auto begin = written.begin() + size_t{page} * kPageBytes;
    revert({begin, begin + kPageBytes}, sealed_pages(3));
    EXPECT_EQ(rig.read(chunk, kOffset + page * kPageBytes, kPageBytes).code(), Errc::corrupt);
  }
}

TEST_F(DroppedWriteTest, IsFoundAfterAReplayAndInAClone) {
  ASSERT_TRUE(rig.write(chunk, 0, sealed_pages(1)));
  ASSERT_TRUE(rig.checkpoint());
  ASSERT_TRUE(rig.write(chunk, 0, sealed_pages(2)));
  rig.crash();
  rig.open();
  rig.shard->allow_fingerprints();
  Entry clone = test::Rig::simple_entry(EntryKind::chunk_clone, test::chunk_id(2));
  clone.source = chunk;
  ASSERT_TRUE(rig.run(std::move(clone)));
  revert(sealed_pages(2), sealed_pages(1));
  EXPECT_EQ(rig.read(test::chunk_id(2)).code(), Errc::corrupt);
}

TEST_F(DroppedWriteTest, IsFoundInAReplayedWrite) {
  // One page goes into the journal, and sixteen into a unit.
  for (const size_t pages : {1, 16}) {
    const ChunkId id = test::chunk_id(pages);
    ASSERT_TRUE(rig.write(id, 0, sealed_pages(pages, pages)));
    ASSERT_TRUE(rig.checkpoint());
    ASSERT_TRUE(rig.write(id, 0, sealed_pages(pages + 1, pages)));
    ASSERT_TRUE(rig.write(test::chunk_id(99), 0, sealed_pages(99)));  // It shows that the write was durable.
    rig.crash();
    open_with(sealed_pages(pages + 1, pages), sealed_pages(pages, pages));
    EXPECT_EQ(rig.read(id).code(), Errc::corrupt) << pages;
    ASSERT_TRUE(rig.checkpoint());
    EXPECT_EQ(rig.read(id).code(), Errc::corrupt) << pages;
  }
}

TEST_F(DroppedWriteTest, IsFoundByAScrub) {
  for (uint64_t version = 1; version <= 2; ++version) ASSERT_TRUE(rig.write(chunk, 0, sealed_pages(version)));
  ASSERT_TRUE(rig.checkpoint());
  const auto scrub = [this] {
    rig.shard->start_scrub();
    rig.loop.run_until([this] { return !rig.shard->scrub_status().asked; });
    return rig.shard->scrub_status().damaged_pages;
  };
  EXPECT_EQ(scrub(), 0U);
  revert(sealed_pages(2), sealed_pages(1));
  EXPECT_EQ(scrub(), 1U);
}

TEST_F(DroppedWriteTest, IsNotRepairedFromAStaleReplica) {
  struct OnePage final : RepairSource {
    Task<Result<mem::BufChain>> fetch(ChunkId /*chunk*/, uint32_t /*first_page*/, std::vector<uint32_t> /*crcs*/,
                                      CancelToken /*token*/) override {
      co_return rig->payload(page);
    }
    test::Rig* rig = nullptr;
    std::vector<std::byte> page = sealed_pages(1);
  } replica;
  replica.rig = &rig;
  rig.options.shard.repair = &replica;
  for (uint64_t version = 1; version <= 2; ++version) ASSERT_TRUE(rig.write(chunk, 0, sealed_pages(version)));
  revert(sealed_pages(2), sealed_pages(1));
  EXPECT_EQ(rig.read(chunk).code(), Errc::corrupt);
  replica.page = sealed_pages(2);
  EXPECT_TRUE(rig.read(chunk).value() == sealed_pages(2));
  rig.close();
}

TEST(Fingerprints, AreStoredOnlyWhenAllowed) {
  test::Rig rig;
  rig.start();
  const std::vector<std::byte> page = test::pattern(kPageBytes, 1);
  const uint32_t fingerprint = fingerprint_of(page);
  const auto is_on_device = [&] {
    return !std::ranges::search(*rig.contents, std::as_bytes(std::span(&fingerprint, 1))).empty();
  };
  // With a second page, the record's digest is not this page's fingerprint.
  std::vector<std::byte> pages = page;
  pages.resize(size_t{2} * kPageBytes, std::byte{1});
  for (int round = 0; round < 2; ++round) ASSERT_TRUE(rig.write(test::chunk_id(1), 0, pages));
  EXPECT_FALSE(is_on_device());
  rig.shard->allow_fingerprints();
  ASSERT_TRUE(rig.write(test::chunk_id(1), 0, pages));
  EXPECT_TRUE(is_on_device());
}

}  // namespace
}  // namespace cairn::engine
