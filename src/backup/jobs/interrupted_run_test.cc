// Runs that meet a change of their schedule, a retry, or another run.
#include "backup/repository/layout.h"
#include "backup/testing/group_schedule_fixture.h"

namespace cairn::backup {
namespace {

TEST_F(BackupManagerTest, ARunRemovesNothingAfterItsScheduleHasChanged) {
  const Schedule before = schedule("far");
  Schedule local = before, narrow = before, paused = before;
  local.remote.clear();
  narrow.selection = {.volumes = {"other"}};
  paused.paused = true;
  volumes_.add("other", "");
  ASSERT_TRUE(call(&BackupManager::create_schedule, before));
  loop_.run_for(seconds(210));
  const std::string chain = protection().backup;
  volumes_.delay = seconds(20);
  for (Schedule changed : {local, narrow, paused, before}) {
    const size_t kept = count_backups(chain);
    loop_.run_for(seconds(100) - nanoseconds(wall_.unix_ns() % seconds(100).ns) + seconds(5));
    changed.keep = {1, 0, 0, 0};
    ASSERT_TRUE(call(&BackupManager::update_schedule, changed));
    loop_.run_for(seconds(60));
    EXPECT_EQ(count_backups(chain), kept + 1);
    ASSERT_TRUE(call(&BackupManager::update_schedule, before));
  }
}

TEST_F(GroupScheduleTest, APauseDuringARunByHandKeepsAllBackups) {
  create({1, 0, 0, 0});
  const std::string first = run().items.at(0).backup;
  volumes_.delay = seconds(10);
  const Id128 second = call(&BackupManager::run_schedule, "s")->id;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  EXPECT_EQ(wait(second).state, JobState::done);
  EXPECT_TRUE(exists(first));
  run();
  EXPECT_FALSE(exists(first));
}

TEST_F(GroupScheduleTest, AChangeStopsARemovalThatHasBeenDecided) {
  create({1, 0, 0, 0});
  const std::string first = run().items.at(0).backup;
  const repo::BackupId backup = *repo::BackupId::parse(first);
  server_.options().latency_max = milliseconds(200);
  int reads = 0;
  on_request(remote::FakeServer::Operation::get, backup.manifest_name(), [&] { ++reads; });
  // The change comes with each read of the manifest in turn, up to that of the removal.
  for (int turn = 1;; ++turn) {
    reads = 0;
    const Id128 job = call(&BackupManager::run_schedule, "s")->id;
    while (reads < turn && call(&BackupManager::job, job)->state < JobState::done) loop_.run_for(milliseconds(1));
    if (reads < turn || server_.bucket("far").find(backup.tombstone_name()) != nullptr) break;
    ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
    EXPECT_EQ(wait(job).state, JobState::done);
    ASSERT_TRUE(exists(first)) << turn;
  }
  server_.set_fault_hook({});
  EXPECT_FALSE(exists(first));
}

TEST_F(GroupScheduleTest, ARetryThatUploadsASourceSavesTheConfigurationAgain) {
  add_configuration();
  volumes_.add("wal", "log");
  const std::string chain = wait(submit(BackupRequest{.selection = {.all = true}})).items.at(1).backup.substr(0, 16);
  const std::string manifest = repo::BackupId{chain, 2}.manifest_name();
  bool is_cut = true;
  server_.set_fault_hook([&](remote::FakeServer::Operation operation, const std::string& key) {
    const bool refuses = is_cut && operation == remote::FakeServer::Operation::put && key.ends_with(manifest);
    return refuses ? remote::FakeServer::Fault::refuse : remote::FakeServer::Fault::none;
  });
  const Id128 id = submit(BackupRequest{.selection = {.all = true}});
  while (!call(&BackupManager::job, id)->progress.phase.starts_with("retrying")) loop_.run_for(milliseconds(100));
  is_cut = false;
  const Job job = wait(id);
  server_.set_fault_hook({});
  ASSERT_EQ(job.state, JobState::done);
  EXPECT_EQ(count_backups(job.items.at(2).backup), 3u);
}

TEST_F(GroupScheduleTest, ASlotBehindAPartialRunByHandUploadsItsWholeGroup) {
  create({5, 0, 0, 0});
  volumes_.delay = seconds(10);
  ASSERT_TRUE(call(&BackupManager::run_schedule, "s"));
  const Id128 partial = call(&BackupManager::run_schedule, "s")->id;
  grouped_.paused = false;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  loop_.run_for(seconds(35));
  ASSERT_TRUE(call(&BackupManager::cancel, partial));
  const std::string later = wait(partial).items.at(0).backup;
  const Job slot = wait(call(&BackupManager::jobs).value().at(0).id);
  ASSERT_EQ(slot.state, JobState::done);
  EXPECT_NE(slot.items.at(0).backup, later);
}

TEST_F(GroupScheduleTest, AResumedRunCompletesAGroupThatHasLostAVolume) {
  volumes_.add("x", "");
  create({1, 0, 0, 0});
  volumes_.delay = seconds(10);
  const Id128 job = call(&BackupManager::run_schedule, "s")->id;
  loop_.run_for(seconds(15));
  volumes_.items.erase("x");
  leader_ = 1;
  loop_.run_for(seconds(5));
  EXPECT_EQ(wait(job).state, JobState::done);
  EXPECT_FALSE(alarms().contains("backup_group_incomplete"));
}

}  // namespace
}  // namespace cairn::backup
