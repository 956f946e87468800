#include "backup/repository/layout.h"
#include "backup/testing/manager_fixture.h"

namespace cairn::backup {
namespace {

class StandbyGroupTest : public BackupManagerTest {
 protected:
  void SetUp() override {
    BackupManagerTest::SetUp();
    volumes_.add("wal", "");
    const Job first = wait(start_group("one"));
    db_ = standby(first.items.at(0).backup, "db2");
    wal_ = standby(first.items.at(1).backup, "wal2");
  }
  Id128 standby(const std::string& backup, const std::string& name) {
    const Id128 id = wait(submit(RestoreRequest{backup, {.name = name}, true})).id;
    loop_.run_for(seconds(2));
    return id;
  }
  Id128 start_group(const std::string& text) {
    db().text = volumes_.items.at("wal").text = text;
    return submit(BackupRequest{.selection = {.volumes = {"db", "wal"}}, .group = true});
  }
  std::string interrupt_group_after_db() {
    volumes_.delay = seconds(10);
    const Id128 partial = start_group("partial");
    loop_.run_for(seconds(15));
    EXPECT_TRUE(call(&BackupManager::cancel, partial));
    volumes_.delay = {};
    return wait(partial).items.at(0).backup;
  }
  Job promote(Id128 id) { return wait(call(&BackupManager::promote, id).value().id); }

  Id128 db_;
  Id128 wal_;
};

TEST_F(StandbyGroupTest, FollowsOnlyCompleteGroups) {
  wait(start_group("two"));
  const std::string skipped = interrupt_group_after_db();
  loop_.run_for(seconds(70));
  EXPECT_EQ(volumes_.staged.at(db_), "two");
  EXPECT_EQ(promote(db_).error, Errc::condition_failed);
  EXPECT_TRUE(promote(db_).items.at(0).message.contains(skipped + " is newer"));
  ASSERT_EQ(promote(wal_).state, JobState::done);
  EXPECT_EQ(volumes_.items.at("db2").text, "two");
  EXPECT_EQ(volumes_.items.at("wal2").text, "two");
}

TEST_F(StandbyGroupTest, ABackupBetweenTwoPromotionsNeedsConfirmation) {
  ASSERT_EQ(promote(db_).state, JobState::done);
  wait(start_group("two"));
  EXPECT_EQ(promote(wal_).error, Errc::condition_failed);
  EXPECT_FALSE(volumes_.items.contains("wal2"));
  const Job accepted = promote(wal_);
  EXPECT_EQ(accepted.state, JobState::done);
  EXPECT_TRUE(accepted.items.at(0).message.contains("different instants"));
}

TEST_F(StandbyGroupTest, AConfirmationCoversOnlyTheReportedMismatch) {
  ASSERT_EQ(promote(db_).state, JobState::done);
  for (const char* text : {"two", "three"}) {
    wait(start_group(text));
    EXPECT_EQ(promote(wal_).error, Errc::condition_failed);
  }
  EXPECT_EQ(promote(wal_).state, JobState::done);
}

TEST_F(StandbyGroupTest, APromotionNamesTheInstantsOfEarlierOnes) {
  EXPECT_TRUE(promote(db_).items.at(0).message.starts_with("as of "));
  const Id128 late = standby(wait(start_group("two")).items.at(1).backup, "late");
  EXPECT_TRUE(promote(late).items.at(0).message.contains("db2 was promoted as of "));
}

TEST_F(StandbyGroupTest, APromotionHasTimeForALargeGroup) {
  for (int i = 0; i < 40; ++i) volumes_.add(std::to_string(i), "");
  db().text = "two";
  ASSERT_EQ(wait(submit(BackupRequest{.selection = {.all = true}, .group = true})).state, JobState::done);
  server_.options().latency_max = milliseconds(100);
  ASSERT_EQ(promote(db_).state, JobState::done);
  EXPECT_EQ(volumes_.items.at("db2").text, "two");
}

TEST_F(StandbyGroupTest, ARemovedCopyDoesNotCount) {
  ASSERT_EQ(promote(wal_).state, JobState::done);
  volumes_.items.erase("wal2");
  wait(start_group("two"));
  EXPECT_EQ(promote(db_).state, JobState::done);
}

TEST_F(StandbyGroupTest, APeerThatCannotCatchUpStopsTheFirstPromotion) {
  back_up();
  EXPECT_TRUE(promote(db_).error_message.contains("wal2 has backup"));
}

TEST_F(StandbyGroupTest, APeerThatWouldPassTheInstantStopsTheFirstPromotion) {
  wait(submit(BackupRequest{.selection = {.volumes = {"wal"}}}));
  EXPECT_TRUE(promote(db_).error_message.contains("wal2 would apply a later one"));
}

TEST_F(StandbyGroupTest, VolumesOfAnotherGroupDoNotCompleteASnapshotThatSpansBoth) {
  std::vector<Source> all;
  volumes_.add("x", "");
  volumes_.add("y", "");
  for (const auto& [first, second] : {std::pair("db", "wal"), std::pair("x", "y")}) {
    ASSERT_TRUE(call(&BackupManager::create_schedule, Schedule{.name = first,
                                                               .selection = {.volumes = {first, second}},
                                                               .interval_seconds = 1'000'000,
                                                               .keep = {2, 0, 0, 0},
                                                               .group = true}));
    all.insert(all.end(), {{.name = first}, {.name = second}});
  }
  db().text = volumes_.items.at("wal").text = "two";
  ASSERT_TRUE(loop_.run([&] { return volumes_.snapshot(all, "both", {}, {}); }));
  for (const char* volume : {"db", "x", "y", "wal"}) {
    EXPECT_EQ(volumes_.staged.at(db_), "one");
    ASSERT_EQ(wait(submit(BackupRequest{.selection = {.volumes = {volume}}, .snapshot = "both"})).state,
              JobState::done);
    loop_.run_for(seconds(70));
  }
  EXPECT_EQ(volumes_.staged.at(db_), "two");
}

TEST_F(StandbyGroupTest, APeerWithADamagedBackupStopsTheFirstPromotion) {
  const std::string chain = wait(start_group("two")).items.at(1).backup.substr(0, 16);
  remote::FakeBucket& bucket = server_.bucket("far");
  for (const std::string& key : bucket.keys(repo::packs_prefix(chain))) bucket.lose(key);
  loop_.run_for(seconds(70));
  EXPECT_EQ(promote(wal_).state, JobState::failed);
  volumes_.delay = seconds(100);
  ASSERT_TRUE(call(&BackupManager::promote, wal_));
  EXPECT_TRUE(promote(db_).error_message.contains("wal2 has backup"));
}

TEST_F(StandbyGroupTest, APeerWhoseFirstRestoreFailedStopsTheFirstPromotion) {
  ASSERT_TRUE(call(&BackupManager::cancel, wal_));
  const std::string peer = wait(start_group("two")).items.at(1).backup;
  volumes_.restore_error = Errc::no_space;
  standby(peer, "broken");
  volumes_.restore_error = Errc::ok;
  EXPECT_TRUE(promote(db_).error_message.contains("first restore of broken"));
  EXPECT_EQ(promote(db_).state, JobState::done);
}

TEST_F(StandbyGroupTest, APromotionNoticesThatAPeersBackupHasGone) {
  ASSERT_TRUE(call(&BackupManager::cancel, wal_));
  const std::string peer = wait(start_group("two")).items.at(1).backup;
  loop_.run_for(seconds(70));
  ASSERT_EQ(wait(submit(PruneRequest{peer})).state, JobState::done);
  EXPECT_TRUE(promote(db_).error_message.contains("not all volumes"));
}

TEST_F(StandbyGroupTest, ANewLeaderNoticesAMismatchWithoutTheRemote) {
  wait(start_group("two"));
  ASSERT_EQ(promote(db_).state, JobState::done);
  server_.options().reachable = false;
  leader_ = 1;
  loop_.run_for(seconds(5));
  EXPECT_TRUE(promote(wal_).error_message.contains("db2"));
}

TEST_F(StandbyGroupTest, ANewLeaderRemembersAnIncompleteGroup) {
  interrupt_group_after_db();
  loop_.run_for(seconds(70));
  server_.options().reachable = false;
  leader_ = 1;
  loop_.run_for(seconds(5));
  EXPECT_TRUE(promote(db_).error_message.contains("is incomplete"));
  EXPECT_EQ(promote(db_).state, JobState::done);
}

TEST_F(StandbyGroupTest, AStandbyThatBeganWithAPartOfAGroupIsNoticed) {
  const Id128 ahead = standby(interrupt_group_after_db(), "ahead");
  EXPECT_TRUE(promote(wal_).error_message.contains("ahead has backup"));
  EXPECT_TRUE(promote(ahead).items.at(0).message.contains("not all volumes"));
}

}  // namespace
}  // namespace cairn::backup
