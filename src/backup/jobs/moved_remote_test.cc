#include "backup/testing/manager_fixture.h"
#include "file/codec.h"

namespace cairn::backup {
namespace {

class MovedRemoteTest : public BackupManagerTest {
 protected:
  void set_bucket(const std::string& name) {
    remote::Registry remotes(client_);
    remote::Remote far = loop_.run([&] { return remotes.get("far", {}); }).value();
    far.settings.url = remote::FakeServer::settings(name).url;
    ASSERT_TRUE(loop_.run([&] { return remotes.update(far, {}); }));
    repository_ = loop_.run([&] { return manager().open_repository("far", {.create = true}); }).value();
  }
};

TEST_F(MovedRemoteTest, ARunningBackupEndsAtTheNewUrl) {
  volumes_.delay = seconds(10);
  const Id128 id = submit(BackupRequest{.selection = {.all = true}});
  loop_.run_for(seconds(5));
  server_.create_bucket("empty");
  set_bucket("empty");
  const Job job = wait(id);
  ASSERT_EQ(job.state, JobState::done) << job.error_message;
  EXPECT_EQ(count_backups(job.items.at(0).backup), 1U);
  EXPECT_EQ(protection().backup, job.items.at(0).backup);
}

TEST_F(MovedRemoteTest, AVerificationDoesNotCountForAnotherBucket) {
  const std::string backup = back_up();
  for (const std::string name : {"whole", "empty"}) {
    ASSERT_EQ(wait(submit(VerifyRequest{backup})).state, JobState::done);
    EXPECT_NE(protection().verified_unix_ns, 0);
    server_.create_bucket(name) = name == "whole" ? server_.bucket("far") : remote::FakeBucket();
    set_bucket(name);
    loop_.run_for(seconds(15));
    if (name == "empty") back_up();
    EXPECT_NE(protection().backup, "");
    EXPECT_EQ(protection().verified_unix_ns, 0);
  }
}

TEST_F(MovedRemoteTest, AnIntactMirrorClearsNoDamageOfTheOriginal) {
  const std::string backup = back_up();
  server_.create_bucket("mirror") = server_.bucket("far");
  for (const std::string& key : server_.bucket("far").keys()) {
    if (!key.contains("/packs/")) continue;
    const remote::FakeBucket before = server_.bucket("far");
    server_.bucket("far").corrupt(key, 0);
    // The pack table stays intact, or the backup would not count at this URL at all.
    if (!loop_.run([&] { return repository_->check_packs_of(backup); })) server_.bucket("far") = before;
  }
  ASSERT_EQ(wait(submit(VerifyRequest{backup})).error, Errc::corrupt);
  set_bucket("mirror");
  loop_.run_for(seconds(15));
  wait(submit(VerifyRequest{backup}));
  EXPECT_FALSE(protection().damaged);
  set_bucket("far");
  loop_.run_for(seconds(15));
  EXPECT_TRUE(protection().damaged);
}

TEST_F(MovedRemoteTest, ARemovalCountsNoBackupWithoutPacks) {
  back_up();
  const std::string newest = back_up();
  remote::FakeBucket& part = server_.create_bucket("part") = server_.bucket("far");
  std::erase_if(part.objects, [](const auto& entry) { return entry.first.contains("/packs/"); });
  set_bucket("part");
  wait(submit(PruneRequest{newest}));
  EXPECT_EQ(protection().backup, "");
}

TEST_F(MovedRemoteTest, ARetryUploadsAgainIfThePacksAreMissing) {
  volumes_.add("web", "pages");
  volumes_.items.at("web").broken = true;
  Schedule rare = schedule("far");
  rare.interval_seconds = 100'000;
  ASSERT_TRUE(call(&BackupManager::create_schedule, rare));
  loop_.run_for(seconds(5));
  remote::FakeBucket& part = server_.create_bucket("part") = server_.bucket("far");
  std::erase_if(part.objects, [](const auto& entry) { return entry.first.contains("/packs/"); });
  set_bucket("part");
  loop_.run_for(seconds(200));
  EXPECT_EQ(wait(submit(VerifyRequest{protection().backup})).state, JobState::done);
}

TEST_F(MovedRemoteTest, AnOldSnapshotHidesNoNewerBackupWithoutPacks) {
  ASSERT_TRUE(loop_.run([&] { return volumes_.snapshot({Source{.name = "db"}}, "old", {}, {}); }));
  loop_.run_for(seconds(1));
  back_up();
  remote::FakeBucket& part = server_.create_bucket("part") = server_.bucket("far");
  std::erase_if(part.objects, [](const auto& entry) { return entry.first.contains("/packs/"); });
  set_bucket("part");
  const BackupRequest old{.selection = {.all = true}, .snapshot = "old", .full = true};
  EXPECT_EQ(wait(submit(old)).state, JobState::done);
  EXPECT_EQ(protection().backup, "");
}

TEST_F(MovedRemoteTest, AFullPartialCopyExpiresNothing) {
  Schedule paused = schedule("far");
  paused.paused = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  const auto run = [&] { return wait(call(&BackupManager::run_schedule, "s")->id); };
  const std::string first = run().items.at(0).backup;
  const auto older = server_.bucket("far").objects;
  db().text = "two";
  run();
  wait(submit(PruneRequest{back_up()}));
  remote::FakeBucket& part = server_.create_bucket("part") = server_.bucket("far");
  std::erase_if(part.objects,
                [&](const auto& one) { return one.first.contains("/packs/") && !older.contains(one.first); });
  part.capacity_bytes = 0;
  set_bucket("part");
  paused.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::update_schedule, paused));
  EXPECT_EQ(run().error, Errc::no_space);
  EXPECT_EQ(wait(submit(VerifyRequest{first})).state, JobState::done);
}

TEST_F(MovedRemoteTest, TheBackupOfADeletedSourceIsMissed) {
  const std::string backup = back_up();
  volumes_.items.erase("db");
  volumes_.add("web", "pages");
  volumes_.items.at("web").id = Id128{{99}};
  server_.create_bucket("empty");
  set_bucket("empty");
  EXPECT_TRUE(alarms().contains("backup_remote_failed"));
  wait(submit(PruneRequest{backup}));
  EXPECT_FALSE(alarms().contains("backup_remote_failed"));
}

TEST_F(MovedRemoteTest, AGroupFromBeforeALossWaitsForItsOtherChain) {
  volumes_.add("wal", "log");
  Schedule grouped = schedule("far");
  grouped.group = grouped.paused = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped));
  const auto run = [&] { return wait(call(&BackupManager::run_schedule, "s")->id); };
  const Job intact = run();
  volumes_.items.at("wal").identity_suffix = file::encode(uint64_t{7});
  run();
  remote::FakeBucket& part = server_.create_bucket("part") = server_.bucket("far");
  std::erase_if(part.objects,
                [&](const auto& one) { return one.first.contains(intact.items.at(1).backup.substr(0, 16)); });
  set_bucket("part");
  for (int i = 0; i < 3; ++i) run();
  EXPECT_EQ(wait(submit(VerifyRequest{intact.items.at(0).backup})).state, JobState::done);
}

TEST_F(MovedRemoteTest, OnlyACompleteCopyCounts) {
  const std::string backup = back_up();
  server_.create_bucket("whole") = server_.bucket("far");
  set_bucket("whole");
  loop_.run_for(seconds(15));
  EXPECT_EQ(protection().backup, backup);

  remote::FakeBucket& part = server_.create_bucket("part") = server_.bucket("far");
  ASSERT_GT(std::erase_if(part.objects, [](const auto& entry) { return entry.first.contains("/packs/"); }), 0U);
  set_bucket("part");
  loop_.run_for(seconds(15));
  EXPECT_EQ(protection().backup, "");
  part = server_.bucket("far");
  ASSERT_EQ(wait(submit(VerifyRequest{backup})).state, JobState::done);
  EXPECT_EQ(protection().backup, backup);
}

}  // namespace
}  // namespace cairn::backup
