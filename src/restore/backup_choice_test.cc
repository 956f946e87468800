#include "restore/backup_choice.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "file/codec.h"

namespace cairn::restore {
namespace {

backup::BackupInfo volume_backup(char volume, int64_t time, uint32_t group_size = 0) {
  return {.id = fmt::format("{}{}", volume, time),
          .source = {.id = Id128{{static_cast<uint8_t>(volume)}}},
          .snapshot = {.created_unix_ns = time},
          .group = group_size == 0 ? "" : "nightly",
          .group_size = group_size};
}

// "!" marks a warning.
std::string chosen_of(std::vector<backup::BackupInfo> backups) {
  std::string text;
  for (const auto& [key, one] : choose_newest(std::move(backups))) text += one.id + (one.warning.empty() ? " " : "! ");
  return text;
}

TEST(BackupChoiceTest, TheNewestSnapshotWins) {
  EXPECT_EQ(chosen_of({volume_backup('a', 2), volume_backup('a', 1), volume_backup('b', 1)}), "a2 b1 ");
}

TEST(BackupChoiceTest, AClockStepIsFlaggedButALateUploadIsNot) {
  auto later = volume_backup('a', 2);
  later.sequence = 1;
  later.completed_unix_ns = 3;
  EXPECT_EQ(chosen_of({volume_backup('a', 8), later}), "a8! ");
  later.completed_unix_ns = 9;
  EXPECT_EQ(chosen_of({volume_backup('a', 8), later}), "a8 ");
}

TEST(BackupChoiceTest, ACompleteGroupWinsOverANewerIncompleteOne) {
  EXPECT_EQ(chosen_of({volume_backup('a', 1, 2), volume_backup('b', 1, 2), volume_backup('a', 2, 2)}), "a1! b1 ");
}

TEST(BackupChoiceTest, AnUploadAfterALossIsFlaggedAndReplacesNoIntactOne) {
  auto later = volume_backup('a', 2);
  later.id = "zeroes";
  later.completed_unix_ns = 9;
  later.snapshot.identity = file::encode(uint64_t{7});
  EXPECT_EQ(chosen_of({later, volume_backup('a', 2)}), "a2 ");
  EXPECT_EQ(chosen_of({later, volume_backup('a', 1)}), "zeroes! ");
  later.snapshot.labels["cairn/uploaded-after-loss"] = "true";
  EXPECT_EQ(chosen_of({later}), "zeroes! ");
}

TEST(BackupChoiceTest, EveryFallbackAndEveryMixIsAnError) {
  const auto older = choose_newest({volume_backup('a', 1, 2), volume_backup('b', 1, 2), volume_backup('a', 2, 2)});
  EXPECT_TRUE(older.begin()->second.group_error.contains("a2 is newer"));
  EXPECT_EQ(older.rbegin()->second.group_error, "");
  const auto mixed = choose_newest({volume_backup('a', 1, 2), volume_backup('b', 1, 2), volume_backup('a', 2)});
  EXPECT_TRUE(mixed.rbegin()->second.group_error.contains("not all volumes"));
}

TEST(BackupChoiceTest, AnOlderGroupWithoutTheMissingVolumeIsNoBetter) {
  EXPECT_EQ(chosen_of({volume_backup('a', 1, 1), volume_backup('a', 2, 2)}), "a2! ");
}

TEST(BackupChoiceTest, AGroupThatIsNotRestoredWholeIsReported) {
  EXPECT_EQ(chosen_of({volume_backup('a', 1), volume_backup('a', 2, 2)}), "a2! ");
  EXPECT_EQ(chosen_of({volume_backup('a', 1, 2), volume_backup('b', 1, 2), volume_backup('a', 2)}), "a2 b1! ");
}

}  // namespace
}  // namespace cairn::restore
