#include "backup/testing/manager_fixture.h"

namespace cairn::backup {
namespace {

TEST_F(BackupManagerTest, AScheduleRunsOncePerSlotAndPrunesOnlyItsOwn) {
  EXPECT_EQ(alarms(), "no_offsite_copy");
  db().snapshots.push_back({.name = "s-mine"});
  const std::string manual = back_up();
  ASSERT_TRUE(call(&BackupManager::create_schedule, schedule("far")));
  for (int i = 0; i < 15; ++i) {
    loop_.run_for(seconds(30));
    leader_ ^= 1;
  }
  EXPECT_EQ(volumes_.frozen.size(), 1u + 5);
  ASSERT_EQ(db().snapshots.size(), 1u + 2);
  EXPECT_EQ(db().snapshots[0].name, "s-mine");
  EXPECT_EQ(db().held, std::set{db().snapshots[2].name});
  EXPECT_EQ(count_backups(manual), 1u + 2);
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupManagerTest, ASlowUploadDelaysNoSnapshotAndQueuesOneJob) {
  volumes_.delay = seconds(10'000);
  ASSERT_TRUE(call(&BackupManager::create_schedule, schedule("far")));
  loop_.run_for(seconds(650));
  EXPECT_EQ(volumes_.frozen.size(), 7u);
  EXPECT_EQ(db().snapshots.size(), 3u);
  EXPECT_EQ(call(&BackupManager::jobs)->size(), 2u);
  EXPECT_EQ(alarms(), "backup_overdue no_offsite_copy");
}

TEST_F(BackupManagerTest, AFailedRunIsRepeatedWithinItsSlot) {
  server_.options().reachable = false;
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(200));
  EXPECT_EQ(alarms(), "backup_failed no_offsite_copy backup_remote_failed");
  server_.options().reachable = true;
  loop_.run_for(seconds(200));
  EXPECT_EQ(alarms(), "");
  EXPECT_EQ(volumes_.frozen.size(), 1u);
}

TEST_F(BackupManagerTest, ARetryDoesNotDisplaceTheBackupOfALaterRun) {
  volumes_.add("web", "pages");
  volumes_.items.at("web").broken = true;
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(5));
  const std::string newest = wait(call(&BackupManager::run_schedule, "s")->id).items.at(0).backup;
  loop_.run_for(seconds(100));
  const auto backups = loop_.run([&] { return repository_->list(newest.substr(0, 16), 0); }).value().backups;
  ASSERT_EQ(backups.size(), 2u);
  EXPECT_EQ(backups[0].id, newest);
  EXPECT_GT(backups[1].snapshot.created_unix_ns, backups[0].snapshot.created_unix_ns);
}

TEST_F(BackupManagerTest, ARetryAfterALossAndAManualBackupKeepsTheIntactBackup) {
  volumes_.add("web", "pages");
  volumes_.items.at("web").broken = true;
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  rare.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(5));
  const std::string intact = protection().backup;
  const std::string manual = back_up();
  const auto held = db().held;
  db().snapshots.at(0).identity = "after the loss";
  volumes_.frozen["after the loss"] = "zeroes";
  loop_.run_for(seconds(100));
  EXPECT_TRUE(loop_.run([&] { return repository_->open_backup(intact); }));
  EXPECT_EQ(count_backups(manual), 2u);
  EXPECT_EQ(protection().backup, manual);
  EXPECT_EQ(db().held, held);
}

TEST_F(BackupManagerTest, ARetryUploadsNoSnapshotFromBeforeALoss) {
  server_.options().reachable = false;
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(200));
  client_.recover(client_.system_group(), client_.contents(client_.system_group()));
  db().snapshots.at(0).last_loss = client_.epoch();
  server_.options().reachable = true;
  leader_ = 1;
  loop_.run_for(seconds(200));
  EXPECT_EQ(alarms(), "backup_failed no_offsite_copy");
  EXPECT_TRUE(protection().last_error.contains("lost data since snapshot"));
  EXPECT_EQ(wait(call(&BackupManager::run_schedule, "s")->id).state, JobState::done);
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupManagerTest, AChangedConfigurationIsBackedUpUnlessTheSchedulesArePaused) {
  loop_.run([&] { return manager().stop(); });
  managers_[0] = BackupManager::create({environment_, client_, factory_, [] { return true; }});
  configuration_.kind = SourceKind::configuration;
  manager().start({{SourceKind::configuration, &configuration_}}, nullptr);
  const std::string first = wait(submit(BackupRequest{.snapshot = "changed-by-hand"})).items.at(0).backup;
  ASSERT_TRUE(call(&BackupManager::create_schedule, Schedule{.name = "s", .remote = "far", .paused = true}));
  configuration_.items.at("configuration").text = "another remote";
  loop_.run_for(seconds(60));
  EXPECT_EQ(alarms(), "configuration_outdated");
  EXPECT_TRUE(protection().overdue);
  ASSERT_TRUE(call(&BackupManager::remove_schedule, "s"));
  loop_.run_for(seconds(60));
  EXPECT_EQ(alarms(), "");
  EXPECT_EQ(count_backups(first), 2u);

  // Only the automatic ones expire.
  for (int change = 0; change < 40; ++change) {
    configuration_.items.at("configuration").text = std::to_string(change);
    loop_.run_for(seconds(60));
  }
  EXPECT_EQ(count_backups(first), 31u);
}

TEST_F(BackupManagerTest, TheRetryOfAFailedRunByHandTakesANewSnapshot) {
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(10));
  db().text = "two";
  server_.options().reachable = false;
  ASSERT_EQ(wait(call(&BackupManager::run_schedule, "s")->id).state, JobState::failed);
  server_.options().reachable = true;
  leader_ = 1;
  loop_.run_for(seconds(400));
  EXPECT_EQ(alarms(), "");
  wait(submit(RestoreRequest{protection().backup, {.name = "copy"}}));
  EXPECT_EQ(volumes_.items.at("copy").text, "two");
}

TEST_F(BackupManagerTest, ARunWhoseSnapshotWasRemovedFailsAndIsRepeated) {
  back_up();
  db().text = "two";
  volumes_.delay = seconds(10);
  volumes_.add("a", "");
  volumes_.add("b", "");
  for (const char* volume : {"a", "b"}) submit(BackupRequest{.selection = {.volumes = {volume}}});
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  rare.selection = {.volumes = {"db"}};
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(2));
  std::erase_if(db().snapshots, [](const Snapshot& snapshot) { return snapshot.name.starts_with("s-"); });
  loop_.run_for(seconds(30));
  EXPECT_EQ(alarms(), "backup_failed");
  loop_.run_for(seconds(400));
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupManagerTest, ARunOfARemovedScheduleIsNoSuccessOfItsNamesake) {
  Schedule paused = schedule("far");
  paused.paused = true;
  volumes_.delay = seconds(10);
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  const Id128 job = call(&BackupManager::run_schedule, "s")->id;
  loop_.run_for(seconds(1));
  ASSERT_TRUE(call(&BackupManager::remove_schedule, "s"));
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  EXPECT_EQ(wait(job).state, JobState::done);
  EXPECT_EQ(call(&BackupManager::schedules).value().at(0).last_success_unix_ns, 0);
}

TEST_F(BackupManagerTest, AFailedRunStaysOnRecordWhenItsRemoteChanges) {
  server_.options().reachable = false;
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(200));
  Schedule moved = rare;
  moved.remote = "other";
  moved.paused = true;
  for (const Schedule& changed : {moved, rare}) ASSERT_TRUE(call(&BackupManager::update_schedule, changed));
  EXPECT_TRUE(alarms().contains("backup_failed"));
  server_.options().reachable = true;
  loop_.run_for(seconds(1000));
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupManagerTest, APausedScheduleBecomesOverdue) {
  back_up();
  Schedule paused = schedule("far");
  paused.paused = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  EXPECT_EQ(alarms(), "");
  loop_.run_for(seconds(310));
  EXPECT_EQ(alarms(), "backup_overdue");
  EXPECT_TRUE(protection().overdue);
  ++paused.keep.last;
  ASSERT_TRUE(call(&BackupManager::update_schedule, paused));
  EXPECT_EQ(alarms(), "backup_overdue");
  server_.options().reachable = paused.paused = false;
  ASSERT_TRUE(call(&BackupManager::update_schedule, paused));
  EXPECT_TRUE(protection().overdue);
  ASSERT_TRUE(call(&BackupManager::remove_schedule, paused.name));
  paused.paused = true;
  remote::Registry remotes(client_);
  const remote::Remote other{Id128{{8}}, remote::FakeServer::settings("other"), std::string(64, 'a')};
  ASSERT_TRUE(loop_.run([&] { return remotes.create(other, {}); }));
  paused.remote = "other";
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  EXPECT_TRUE(protection().overdue);
  EXPECT_TRUE(alarms().contains("backup_overdue"));
}

TEST_F(BackupManagerTest, ANewVolumeDoesNotJoinTheGroupOfARepeatedRun) {
  server_.options().reachable = false;
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  rare.group = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(200));
  volumes_.add("new", "late");
  server_.options().reachable = true;
  loop_.run_for(seconds(200));
  EXPECT_NE(protection().backup, "");
  EXPECT_EQ(alarms(), "backup_group_incomplete no_offsite_copy");
  EXPECT_EQ(volumes_.largest_group, 1u);
}

TEST_F(BackupManagerTest, EveryJobKeepsTheGroupOfAScheduleTogether) {
  volumes_.add("wal", "log");
  volumes_.add("web", "pages");
  Schedule grouped = schedule("far");
  grouped.selection = {.volumes = {"db", "wal"}};
  grouped.group = grouped.paused = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped));
  const Job job = wait(submit(BackupRequest{.selection = {.all = true}}));
  EXPECT_EQ(volumes_.largest_group, 2u);
  EXPECT_EQ(loop_.run([&] { return repository_->open_backup(job.items.at(0).backup); })->info.group_size, 2u);
  for (const bool group : {false, true}) {
    const JobItem part = wait(submit(BackupRequest{.selection = {.volumes = {"db"}}, .group = group})).items.at(0);
    EXPECT_EQ(loop_.run([&] { return repository_->open_backup(part.backup); })->info.group_size, 2u);
  }
  db().broken = true;
  const JobItem alone = wait(submit(BackupRequest{.selection = {.all = true}})).items.at(1);
  ASSERT_EQ(alone.state, "done");
  EXPECT_TRUE(alone.message.contains("its group"));
  EXPECT_EQ(loop_.run([&] { return repository_->open_backup(alone.backup); })->info.group_size, 2u);
}

TEST_F(BackupManagerTest, AScheduleWhoseLabelsMatchNothingFails) {
  Schedule mistyped = schedule("");
  mistyped.selection = {.labels = {{"tier", "glod"}}};
  ASSERT_TRUE(call(&BackupManager::create_schedule, mistyped));
  loop_.run_for(seconds(5));
  EXPECT_EQ(alarms(), "snapshot_failed no_offsite_copy");
}

}  // namespace
}  // namespace cairn::backup
