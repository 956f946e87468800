// Schedules and their retention under a wrong clock.
#include "backup/testing/manager_fixture.h"

namespace cairn::backup {
namespace {

TEST_F(BackupManagerTest, AWrongDateDisplacesNoSnapshotOrBackup) {
  Schedule daily = schedule("far");
  daily.paused = true;
  daily.keep = {.last = 2, .hourly = 0, .daily = 2, .weekly = 0};
  ASSERT_TRUE(call(&BackupManager::create_schedule, daily));
  std::vector<std::string> backups;
  for (const int64_t day : {-1, 10, 10, 0, 0, 0}) {
    volumes_.clock_error = seconds(day * 86'400);
    backups.push_back(wait(call(&BackupManager::run_schedule, "s")->id).items.at(0).backup);
  }
  std::string kept;
  for (const Snapshot& snapshot : db().snapshots) kept += snapshot.identity;
  EXPECT_EQ(kept, "0245");
  EXPECT_TRUE(loop_.run([&] { return repository_->open_backup(backups[0]); }));
  EXPECT_EQ(count_backups(backups[0]), 4u);
}

TEST_F(BackupManagerTest, ASlotThatRanEarlyGetsANewSnapshot) {
  Schedule local = schedule("");
  local.keep.last = 20;
  for (const bool recreated : {false, true}) {
    db().snapshots.clear();
    wall_.offset = seconds(500);
    ASSERT_TRUE(call(&BackupManager::create_schedule, local));
    loop_.run_for(seconds(5));
    if (recreated) ASSERT_TRUE(call(&BackupManager::remove_schedule, "s"));
    wall_.offset = {};
    if (recreated) ASSERT_TRUE(call(&BackupManager::create_schedule, local));
    loop_.run_for(seconds(505));
    EXPECT_EQ(db().snapshots.size(), 1u + 6);
    ASSERT_TRUE(call(&BackupManager::remove_schedule, "s"));
  }
}

TEST_F(BackupManagerTest, APausedScheduleAlsoRepeatsASlotThatRanEarly) {
  Schedule local = schedule("");
  wall_.offset = seconds(500);
  ASSERT_TRUE(call(&BackupManager::create_schedule, local));
  loop_.run_for(seconds(5));
  for (const bool paused : {true, false}) {
    local.paused = paused;
    ASSERT_TRUE(call(&BackupManager::update_schedule, local));
    wall_.offset = {};
    loop_.run_for(seconds(paused ? 500 : 5));
  }
  EXPECT_EQ(db().snapshots.size(), 2u);
}

}  // namespace
}  // namespace cairn::backup
