// Schedules and their retention under a wrong clock.
#include <optional>

#include "backup/testing/manager_fixture.h"
#include "base/bounded_clock.h"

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

TEST_F(BackupManagerTest, AStandbyReportsABackupFromTheFuture) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  volumes_.clock_error = seconds(600);
  back_up();
  volumes_.clock_error = {};
  back_up();
  loop_.run_for(seconds(70));
  EXPECT_TRUE(alarms().contains("standby_failed"));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  loop_.run_for(seconds(5));
  EXPECT_TRUE(wait(standby).error_message.contains("in the future"));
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

// The manager's node in a cluster of two.
class BackupClockVoteTest : public BackupManagerTest, public BoundedClock {
 public:
  int64_t unix_ns() const override { return wall_.unix_ns(); }
  int64_t earliest_unix_ns() const override { return unix_ns(); }
  int64_t latest_unix_ns() const override { return unix_ns() + peer_lead_.value_or(Duration()).ns; }

 protected:
  void restart() {
    loop_.run([&] { return manager().stop(); });
    const Environment voted{loop_, *this, loop_.rng(), executor_, environment_.tuning};
    managers_[0] =
        BackupManager::create({voted, client_, factory_, [] { return true; }, [this] { return !peer_lead_; }});
    configuration_.kind = SourceKind::configuration;
    manager().start({{SourceKind::volume, &volumes_}, {SourceKind::configuration, &configuration_}}, nullptr);
  }

  std::optional<Duration> peer_lead_;  // none: it has not voted
};

TEST_F(BackupClockVoteTest, ANodeThatStartsBehindRepeatsNoSlot) {
  ASSERT_TRUE(call(&BackupManager::create_schedule, schedule("")));
  loop_.run_for(seconds(5));
  restart();
  wall_.offset = seconds(-86'400);
  loop_.run_for(seconds(2));
  peer_lead_ = seconds(86'400);
  loop_.run_for(seconds(10));
  EXPECT_EQ(db().snapshots.size(), 1U);
  EXPECT_TRUE(call(&BackupManager::schedules).value().at(0).last_error.contains("clock"));
}

TEST_F(BackupClockVoteTest, BackupsGoOnIfNoVoteArrives) {
  restart();
  EXPECT_EQ(wait(submit(BackupRequest())).state, JobState::done);
}

TEST_F(BackupClockVoteTest, TheConfigurationIsNotBackDated) {
  peer_lead_ = seconds(86'400);
  restart();
  EXPECT_EQ(wait(submit(BackupRequest())).error, Errc::condition_failed);
  EXPECT_TRUE(configuration_.frozen.empty());
  peer_lead_ = Duration();
  EXPECT_EQ(wait(submit(BackupRequest())).state, JobState::done);
}

TEST_F(BackupManagerTest, AFutureDateHidesNoOverdueSchedule) {
  Schedule offsite = schedule("far");
  offsite.paused = true;
  wall_.offset = seconds(86'400);
  ASSERT_TRUE(call(&BackupManager::create_schedule, offsite));
  wall_.offset = {};
  loop_.run_for(seconds(310));
  EXPECT_TRUE(alarms().contains("backup_overdue"));
}

TEST_F(BackupManagerTest, AFutureDateDelaysNoRetry) {
  Schedule daily = schedule("");
  daily.interval_seconds = 86'400;
  db().broken = true;
  wall_.offset = seconds(3600);  // in the same slot
  ASSERT_TRUE(call(&BackupManager::create_schedule, daily));
  loop_.run_for(seconds(5));
  db().broken = false;
  wall_.offset = {};
  loop_.run_for(seconds(30));
  EXPECT_EQ(db().snapshots.size(), 1U);
}

}  // namespace
}  // namespace cairn::backup
