#include "file/chunk_grants.h"

#include <gtest/gtest.h>

#include <utility>

#include "control/placement.h"

namespace cairn::file {
namespace {

class ChunkGrantsTest : public ::testing::Test {
 protected:
  static Time at(int64_t second) { return Time() + seconds(second); }
  static Id128 chunk(uint32_t version) { return control::VersionedChunk{.family = 7, .version = version}.id(); }
  void grant(Operation operation, uint32_t version, Time arrived, Time now) {
    grants_.note({.file_system = own_, .operation = std::move(operation)},
                 {.chunk = {.step = ChunkPlan::Step::access, .id = chunk(version)}}, arrived, now);
  }

  const Id128 own_{{1}};
  const Id128 other_{{2}};
  ChunkGrants grants_;
};

TEST_F(ChunkGrantsTest, OnlyTheChunkOfAWriteIsWritable) {
  grant(op::BeginRead(), 1, at(1), at(1));
  grant(op::BeginWrite(), 2, at(1), at(1));
  EXPECT_EQ(grants_.rights(own_, chunk(1), at(2)).owns_family, 1);
  EXPECT_EQ(grants_.rights(other_, chunk(1), at(2)).owns_family, 0);
  EXPECT_EQ(grants_.rights(own_, chunk(1), at(2)).writable_ms.get(), 0U);
  EXPECT_EQ(grants_.rights(own_, chunk(2), at(2)).writable_ms.get(), 9000U);
  EXPECT_EQ(grants_.rights(own_, chunk(2), at(11)).writable_ms.get(), 0U);
}

TEST_F(ChunkGrantsTest, ASnapshotWaitsOnlyForEarlierGrantsOfItsFileSystem) {
  grant(op::BeginWrite(), 1, at(1), at(1));
  grants_.note_snapshot(own_, at(2));
  grants_.note_snapshot(other_, at(2));
  EXPECT_FALSE(grants_.may_change_snapshot(other_, at(2)));
  grant(op::BeginWrite(), 2, at(3), at(3));
  grants_.expire(at(10));
  EXPECT_TRUE(grants_.may_change_snapshot(own_, at(10)));
  EXPECT_FALSE(grants_.may_change_snapshot(own_, at(11)));
}

TEST_F(ChunkGrantsTest, ASnapshotWaitsForARequestThatItHasOvertaken) {
  grants_.note_snapshot(own_, at(2));
  grants_.expire(at(3));
  grant(op::BeginWrite(), 1, at(1), at(3));
  EXPECT_TRUE(grants_.may_change_snapshot(own_, at(12)));
  EXPECT_FALSE(grants_.may_change_snapshot(own_, at(13)));
}

}  // namespace
}  // namespace cairn::file
