#include "backup/repository/layout.h"
#include "backup/testing/manager_fixture.h"

namespace cairn::backup {
namespace {

TEST_F(BackupManagerTest, AStandbyFollowsAndIsPromotedWithOrWithoutItsRemote) {
  const std::string first = back_up();
  const Id128 planned = wait(submit(RestoreRequest{first, {.name = "planned"}, true})).id;
  const Id128 forced = wait(submit(RestoreRequest{first, {.name = "forced"}, true})).id;
  EXPECT_EQ(wait(submit(PruneRequest{first})).error, Errc::condition_failed);
  db().text = "two";
  leader_ = 1;
  back_up();
  loop_.run_for(seconds(70));
  db().text = "three";
  back_up();
  ASSERT_TRUE(call(&BackupManager::promote, planned));
  EXPECT_EQ(wait(planned).state, JobState::done);
  EXPECT_EQ(volumes_.items.at("planned").text, "three");

  server_.options().reachable = false;
  loop_.run_for(seconds(200));
  EXPECT_EQ(alarms(), "standby_failed no_offsite_copy");
  ASSERT_TRUE(call(&BackupManager::promote, forced));
  EXPECT_EQ(wait(forced).state, JobState::done);
  EXPECT_EQ(volumes_.items.at("forced").text, "two");
}

TEST_F(BackupManagerTest, LostPacksAndTheLostChainOfAStandbyAreNoticed) {
  wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true}));
  remote::FakeBucket& bucket = server_.bucket("far");
  for (const std::string& key : bucket.keys()) {
    if (key.contains("/packs/")) bucket.lose(key);
  }
  leader_ = 1;
  loop_.run_for(seconds(15));
  EXPECT_EQ(alarms(), "backup_damaged");
  for (const std::string& key : bucket.keys(repo::kChainsPrefix)) bucket.lose(key);
  loop_.run_for(seconds(70));
  EXPECT_EQ(alarms(), "backup_damaged standby_failed");
}

TEST_F(BackupManagerTest, APromotionFindsTheNewestSnapshotAndReportsANamesake) {
  ASSERT_TRUE(loop_.run([&] { return volumes_.snapshot({Source{.name = "db"}}, "old", {}, {}); }));
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  db().text = "two";
  back_up();
  for (int i = 0; i < 2; ++i)
    ASSERT_EQ(wait(submit(BackupRequest{.selection = {.all = true}, .snapshot = "old"})).state, JobState::done);
  volumes_.add("db", "namesake");
  const std::string namesake = back_up();
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_TRUE(wait(standby).items.at(0).message.contains(namesake));
  EXPECT_EQ(volumes_.items.at("spare").text, "two");
}

TEST_F(BackupManagerTest, AStandbyReportsTheSuccessorOfARenamedSource) {
  wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true}));
  volumes_.items["old"] = db();
  volumes_.add("db", "successor");
  for (int run = 0; run < 2; ++run) {
    ASSERT_EQ(wait(submit(BackupRequest{.selection = {.all = true}, .group = true})).state, JobState::done);
    loop_.run_for(seconds(70));
    EXPECT_TRUE(alarms().contains("standby_failed"));
  }
  loop_.run_for(seconds(3600));
  ASSERT_EQ(wait(submit(BackupRequest{.selection = {.volumes = {"old"}}})).state, JobState::done);
  loop_.run_for(seconds(70));
  EXPECT_TRUE(alarms().contains("standby_failed"));
}

TEST_F(BackupManagerTest, AStandbyWarnsWhenScheduledBackupsStop) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  loop_.run_for(seconds(1000));
  EXPECT_FALSE(alarms().contains("standby_failed"));
  ASSERT_TRUE(call(&BackupManager::create_schedule, schedule("far")));
  loop_.run_for(seconds(1000));
  EXPECT_FALSE(alarms().contains("standby_failed"));
  // The last backup is a manual one, and a new leader has seen no other.
  loop_.run_for(seconds(20));
  back_up();
  ASSERT_TRUE(call(&BackupManager::remove_schedule, std::string("s")));
  leader_ = 1;
  loop_.run_for(seconds(400));
  EXPECT_TRUE(alarms().contains("standby_failed"));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_EQ(wait(standby).state, JobState::done);
  EXPECT_TRUE(wait(standby).items.at(0).message.contains("backed up every 1m 40s, but not for"));
}

TEST_F(BackupManagerTest, APromotionOfARemovedBackupNeedsConfirmation) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  db().text = "bad";
  const std::string bad = back_up();
  loop_.run_for(seconds(70));
  // As from another cluster, whose jobs don't protect the backup.
  server_.bucket("far").lose(repo::BackupId::parse(bad)->manifest_name());
  loop_.run_for(seconds(70));
  EXPECT_TRUE(alarms().contains("standby_failed"));
  server_.options().reachable = false;
  leader_ = 1;
  loop_.run_for(seconds(5));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_TRUE(wait(standby).error_message.contains(bad + ", which is gone"));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_EQ(wait(standby).state, JobState::done);
}

TEST_F(BackupManagerTest, AStandbysWarningOutlastsItsLeader) {
  const std::string first = back_up();
  const Id128 standby = wait(submit(RestoreRequest{first, {.name = "spare"}, true})).id;
  server_.bucket("far").lose(repo::BackupId::parse(first)->manifest_name());
  loop_.run_for(seconds(70));
  server_.options().latency_max = seconds(1'000'000);
  leader_ = 1;
  loop_.run_for(seconds(5));
  EXPECT_EQ(call(&BackupManager::job, standby)->error, Errc::not_found);
}

TEST_F(BackupManagerTest, AStandbyIsUpdatedAlthoughAnotherChainIsRefused) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  db().text = "two";
  back_up();
  volumes_.add("other", "");
  const std::string other = wait(submit(BackupRequest{.selection = {.volumes = {"other"}}})).items.at(0).backup;
  server_.bucket("far").find(repo::BackupId::parse(other)->manifest_name())->archived = true;
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_TRUE(wait(standby).items.at(0).message.contains("a newer backup may exist"));
  EXPECT_EQ(volumes_.items.at("spare").text, "two");
}

TEST_F(BackupManagerTest, APromotionWithoutTheRemoteRepeatsTheLastLeadersWarning) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  volumes_.add("db", "namesake");
  const std::string namesake = back_up();
  loop_.run_for(seconds(70));
  server_.options().reachable = false;
  leader_ = 1;
  loop_.run_for(seconds(5));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_TRUE(wait(standby).items.at(0).message.contains(namesake));
}

TEST_F(BackupManagerTest, ARemovalCountsUntilALaterBackupIsApplied) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  const std::string bad = back_up();
  loop_.run_for(seconds(70));
  server_.bucket("far").lose(repo::BackupId::parse(bad)->manifest_name());
  loop_.run_for(seconds(70));
  volumes_.restore_error = Errc::io_error;
  back_up();
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_TRUE(wait(standby).error_message.contains(bad + ", which is gone"));
  volumes_.restore_error = Errc::ok;
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_FALSE(wait(standby).items.at(0).message.contains("is gone"));
}

TEST_F(BackupManagerTest, ABackupThatDoesNotFitGivesWayToALaterOne) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  volumes_.restore_error = Errc::no_space;
  back_up();
  loop_.run_for(seconds(70));
  const std::string later = back_up();
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_TRUE(wait(standby).error_message.contains(later + " is newer"));
}

TEST_F(BackupManagerTest, AStandbyUsesAnExpiredBaseWhileItsPacksExist) {
  std::string base = back_up();
  const Id128 standby = wait(submit(RestoreRequest{base, {.name = "spare"}, true})).id;
  remote::FakeBucket& bucket = server_.bucket("far");
  for (const bool has_packs : {true, false}) {
    const auto packs = bucket.keys(repo::packs_prefix(repo::chain_of(base)));
    db().text += "more";
    const std::string next = wait(submit(BackupRequest{.selection = {.all = true}, .full = true})).items.at(0).backup;
    bucket.lose(repo::BackupId::parse(std::exchange(base, next))->manifest_name());
    for (const std::string& pack : has_packs ? std::vector<std::string>() : packs) bucket.lose(pack);
    for (int i = 0; i < 130 && volumes_.staged.at(standby) != db().text; ++i) {
      loop_.run_for(seconds(1));
      ASSERT_EQ(call(&BackupManager::job, standby)->error, Errc::ok);
    }
    EXPECT_EQ(volumes_.staged.at(standby), db().text);
    EXPECT_EQ(volumes_.had_previous, has_packs);
  }
}

TEST_F(BackupManagerTest, APromotionDoesNotWaitForAnUpdateWhoseRemoteHangs) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  db().text = "two";
  back_up();
  volumes_.delay = seconds(5);
  while (call(&BackupManager::job, standby)->state == JobState::standby) loop_.run_for(seconds(1));
  loop_.run_for(seconds(1));
  server_.options().latency_max = seconds(1'000'000);
  loop_.run_for(seconds(10));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  loop_.run_for(seconds(15));
  EXPECT_TRUE(call(&BackupManager::job, standby)->error_message.contains("could not be applied"));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  loop_.run_for(seconds(15));
  ASSERT_EQ(call(&BackupManager::job, standby)->state, JobState::done);
  EXPECT_EQ(volumes_.items.at("spare").text, "one");
}

TEST_F(BackupManagerTest, APromotionNamesAnUpdateThatTheLastLeaderDidNotRecord) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  db().text = "two";
  const std::string second = back_up();
  volumes_.delay_after_restore = seconds(10);
  while (volumes_.staged.at(standby) != "two") loop_.run_for(seconds(1));
  server_.options().reachable = false;
  leader_ = 1;
  loop_.run_for(seconds(5));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_EQ(wait(standby).items.at(0).backup, second);
  EXPECT_EQ(volumes_.items.at("spare").text, "two");
}

TEST_F(BackupManagerTest, APromotionThatLackedSpaceLooksForBackupsAgain) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  volumes_.publish_error = Errc::no_space;
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_EQ(wait(standby).error, Errc::no_space);
  EXPECT_EQ(wait(standby).items.at(0).state, "failed");
  volumes_.publish_error = Errc::ok;
  db().text = "two";
  back_up();
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_EQ(wait(standby).state, JobState::done);
  EXPECT_EQ(volumes_.items.at("spare").text, "two");
}

TEST_F(BackupManagerTest, APromotionResumesTheUpdateThatItInterrupts) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  db().text = "two";
  back_up();
  volumes_.delay = seconds(5);
  while (call(&BackupManager::job, standby)->state == JobState::standby) loop_.run_for(seconds(1));
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  EXPECT_FALSE(wait(standby).items.at(0).message.contains("may exist"));
  EXPECT_EQ(volumes_.items.at("spare").text, "two");
  EXPECT_FALSE(alarms().contains("backup_damaged"));
}

TEST_F(BackupManagerTest, ANewLeaderNamesTheLastBackupOfASuccessorUnderALaterName) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  const auto back_up_renamed = [&] {
    const std::string id = wait(submit(BackupRequest{.selection = {.volumes = {"renamed"}}})).items.at(0).backup;
    loop_.run_for(seconds(70));
    return id;
  };
  volumes_.items["renamed"] = db();
  volumes_.items.erase("db");
  back_up_renamed();
  volumes_.add("renamed", "successor");
  back_up_renamed();
  leader_ = 1;
  loop_.run_for(seconds(70));
  const std::string last = back_up_renamed();
  EXPECT_TRUE(wait(standby).error_message.contains(last));
}

}  // namespace
}  // namespace cairn::backup
