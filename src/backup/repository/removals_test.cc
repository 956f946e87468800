#include "backup/repository/removals.h"

#include <gtest/gtest.h>

namespace cairn::backup::repo {
namespace {

TEST(BackupRemovals, NeighboursMerge) {
  Removals removed;
  for (const uint64_t sequence : {5U, 2U, 4U, 8U, 3U, 3U}) removed.add(sequence);
  EXPECT_EQ(removed.ranges.size(), 2U);
  EXPECT_EQ(removed.others(9), (std::vector<uint64_t>{1, 6, 7, 9}));
}

TEST(BackupRemovals, WhatIsForgottenIsNeitherRemovedNorLive) {
  Removals removed;
  for (uint64_t i = 1; i <= Removals::kMaxRanges + 1; ++i) removed.add(2 * i);
  EXPECT_EQ(removed.ranges.size(), Removals::kMaxRanges);
  EXPECT_FALSE(removed.contains(1));
  EXPECT_EQ(removed.others(5), (std::vector<uint64_t>{3, 5}));
}

}  // namespace
}  // namespace cairn::backup::repo
