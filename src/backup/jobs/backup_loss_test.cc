#include "backup/jobs/backup_loss.h"

#include "backup/testing/manager_fixture.h"

namespace cairn::backup {
namespace {

TEST_F(BackupManagerTest, AVerificationDecodesTheAttributes) {
  EXPECT_EQ(wait(submit(VerifyRequest{back_up()})).state, JobState::done);
  volumes_.omits_attributes = true;
  EXPECT_EQ(wait(submit(VerifyRequest{back_up()})).error, Errc::corrupt);
}

TEST_F(BackupManagerTest, AnExistingSnapshotIsMarkedAfterALoss) {
  db().snapshots.push_back({.name = "old", .identity = "old", .last_loss = 1});
  volumes_.frozen["old"] = "zeroes";
  const JobItem item = wait(submit(BackupRequest{.selection = {.volumes = {"db"}}, .snapshot = "old"})).items.at(0);
  EXPECT_EQ(item.message, kUploadedAfterLossWarning);
  const auto stored = loop_.run([&] { return repository_->open_backup(item.backup); });
  EXPECT_TRUE(stored.value().info.snapshot.labels.contains(kUploadedAfterLossLabel));
}

TEST_F(BackupManagerTest, AStandbyKeepsItsSnapshotFromBeforeALoss) {
  db().snapshots.push_back({.name = "old", .identity = "old", .created_unix_ns = wall_.unix_ns()});
  volumes_.frozen["old"] = "intact";
  const BackupRequest request{.selection = {.volumes = {"db"}}, .snapshot = "old"};
  const Id128 standby =
      wait(submit(RestoreRequest{wait(submit(request)).items.at(0).backup, {.name = "spare"}, true})).id;
  volumes_.frozen[db().snapshots.back().identity += file::encode(uint64_t{7})] = "zeroes";
  ASSERT_EQ(wait(submit(request)).state, JobState::done);
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  wait(standby);
  EXPECT_EQ(volumes_.items.at("spare").text, "intact");
}

TEST_F(BackupManagerTest, APromotionMentionsALossAtTheSource) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  db().identity_suffix = file::encode(uint64_t{7});
  back_up();
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_TRUE(wait(standby).items.at(0).message.contains("has lost data"));
}

TEST_F(BackupManagerTest, RetentionKeepsTheWholeGroupFromBeforeALoss) {
  volumes_.add("wal", "log");
  Schedule grouped = schedule("far");
  grouped.group = grouped.paused = true;
  grouped.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped));
  const auto run = [&] { return wait(call(&BackupManager::run_schedule, "s")->id); };
  const Job intact = run();
  ASSERT_EQ(intact.items.size(), 2u);
  volumes_.items.at("wal").identity_suffix = file::encode(uint64_t{7});
  for (int i = 0; i < 2; ++i) run();
  for (const JobItem& item : intact.items) {
    EXPECT_TRUE(loop_.run([&] { return repository_->open_backup(item.backup); }));
    EXPECT_EQ(count_backups(item.backup), 2u);
  }
  ASSERT_EQ(wait(submit(PruneRequest{intact.items[1].backup})).state, JobState::done);
  run();
  EXPECT_EQ(count_backups(intact.items[0].backup), 1u);
}

}  // namespace
}  // namespace cairn::backup
