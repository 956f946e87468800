#include "file/leader/chunk_reserve.h"

#include <gtest/gtest.h>

namespace cairn::file {
namespace {

TEST(ChunkReserveTest, AChunkIsAvailableFromItsCommitUntilItIsTaken) {
  ChunkReserve reserve;
  reserve.add({.due = 100}, 7);
  reserve.note_committed(6);
  EXPECT_FALSE(reserve.peek(0));
  reserve.note_committed(7);
  EXPECT_TRUE(reserve.peek(0));
  EXPECT_TRUE(reserve.peek(0));
  reserve.pop();
  EXPECT_FALSE(reserve.peek(0));
}

TEST(ChunkReserveTest, ChunksThatAreDueTooSoonAreForgotten) {
  ChunkReserve reserve;
  reserve.add({.due = 100}, 1);
  reserve.add({.due = 200}, 1);
  reserve.note_committed(1);
  EXPECT_EQ(reserve.peek(101).value_or(ReservedChunk()).due, 200);
  EXPECT_EQ(reserve.size(), 1U);
}

}  // namespace
}  // namespace cairn::file
