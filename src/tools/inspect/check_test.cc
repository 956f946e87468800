#include "tools/inspect/check.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "engine/maps/chunk_record.h"
#include "engine/testing/rig.h"

namespace cairn::inspect {
namespace {

using engine::ChunkId;
using engine::EntryKind;
using engine::kPageBytes;
using engine::kUnitBytes;
using engine::test::chunk_id;
using engine::test::pattern;
using engine::test::Rig;

class CheckTest : public ::testing::Test {
 protected:
  void SetUp() override {
    rig.start();
    ASSERT_TRUE(rig.write(chunk_id(1), 0, pattern(4 * kUnitBytes, 1)));
    ASSERT_TRUE(clone(chunk_id(1), chunk_id(2)));
    ASSERT_TRUE(rig.write(chunk_id(1), kPageBytes, pattern(kPageBytes, 2)));
  }
  Result<void> clone(ChunkId source, ChunkId chunk) {
    auto entry = Rig::simple_entry(EntryKind::chunk_clone, chunk);
    entry.source = source;
    return rig.run(std::move(entry));
  }
  // As the device stands now.
  ShardReport check() {
    auto report = rig.loop.run(&check_shard, std::ref<engine::BlockDevice>(*rig.device), std::ref(*rig.pool),
                               std::ref<kv::OrderedStore>(*rig.store), rig.extent, Progress());
    EXPECT_TRUE(report);
    return *report;
  }

  Rig rig;
};

TEST_F(CheckTest, ClonesAreNoDamage) {
  rig.close();
  const ShardReport report = check();
  EXPECT_TRUE(report.good()) << (report.problems.empty() ? "" : report.problems.front());
  EXPECT_EQ(report.units, 5u);
  EXPECT_EQ(report.shared_units, 4u);
  EXPECT_EQ(report.pages, 65u) << "each page once, whoever has it";
}

// Whatever the journal still has to do.
TEST_F(CheckTest, ClonesInTheJournalAreNoDamage) {
  ASSERT_TRUE(rig.checkpoint());
  ASSERT_TRUE(clone(chunk_id(2), chunk_id(3)));
  ASSERT_TRUE(rig.remove(chunk_id(1)));
  ASSERT_TRUE(rig.remove(chunk_id(2)));
  ASSERT_TRUE(rig.write(chunk_id(3), 5 * kPageBytes, pattern(kPageBytes, 3)));
  rig.crash();
  const ShardReport report = check();
  EXPECT_TRUE(report.good()) << (report.problems.empty() ? "" : report.problems.front());
  rig.open();
}

TEST_F(CheckTest, AWriteBackWithoutACheckpointIsNoDamage) {
  rig.reopen();
  const auto large = pattern(4 * kUnitBytes, 4);
  const auto small = pattern(kPageBytes, 5);
  ASSERT_TRUE(rig.write(chunk_id(4), 0, large));
  ASSERT_TRUE(rig.write(chunk_id(4), 0, small));
  rig.crash();
  const std::span<const std::byte> first = std::span(large).first(kPageBytes);
  std::span<std::byte> rest(*rig.contents);
  while (!rest.empty() && !std::ranges::equal(rest.first(kPageBytes), first)) rest = rest.subspan(kPageBytes);
  ASSERT_FALSE(rest.empty());
  std::ranges::copy(small, rest.begin());
  EXPECT_TRUE(check().good());
  rest[kPageBytes] ^= std::byte{1};
  EXPECT_EQ(check().bad_pages, 1u);
}

TEST_F(CheckTest, AUnitGivenToTwoStrangersIsDamage) {
  rig.close();
  const std::string key = engine::chunk_key(chunk_id(2));
  const auto value = rig.loop.run(&kv::MemoryStore::get, rig.store.get(), std::string_view(key));
  engine::Chunk stranger = *engine::decode_chunk(**value, 1000);
  stranger.slot(2).crc[7] ^= 1;
  const kv::Mutation mutations[] = {{key, engine::encode_chunk(stranger)}};
  ASSERT_TRUE(rig.store->write(mutations));
  const ShardReport report = check();
  ASSERT_EQ(report.problems.size(), 1u);
  EXPECT_NE(report.problems[0].find("neither is a clone of the other"), std::string::npos) << report.problems[0];
}

}  // namespace
}  // namespace cairn::inspect
