#include "backup/backup_manager.h"

#include <gtest/gtest.h>

#include "backup/jobs/fenced_store.h"
#include "backup/jobs/job_run.h"
#include "backup/repository/layout.h"
#include "backup/testing/manager_fixture.h"
#include "file/codec.h"

namespace cairn::backup {
namespace {

TEST_F(BackupManagerTest, StoresNothingForRefusedRequests) {
  const auto before = client_.contents(client_.system_group());
  EXPECT_EQ(call(&BackupManager::create_schedule, schedule("typo")).code(), Errc::not_found);
  EXPECT_EQ(call(&BackupManager::create_schedule, Schedule{"s", {.volumes = {"typo"}}}).code(), Errc::not_found);
  EXPECT_EQ(call(&BackupManager::create_schedule, Schedule{"s"}).code(), Errc::invalid_argument);
  EXPECT_EQ(call(&BackupManager::create_schedule, Schedule{"s", {.all = true}, 0}).code(), Errc::invalid_argument);
  EXPECT_EQ(call(&BackupManager::create_schedule, Schedule{"a/b", {.all = true}}).code(), Errc::invalid_argument);
  EXPECT_EQ(loop_.run([&] { return managers_[1]->create_schedule(schedule(""), {}); }).code(), Errc::unavailable);
  EXPECT_EQ(protection().backup, "");
  EXPECT_EQ(client_.contents(client_.system_group()), before);
}

TEST_F(BackupManagerTest, FencesTheCellsOfAnEarlierTerm) {
  FencedStore earlier(environment_, client_);
  FencedStore later(environment_, client_);
  FencedCell cell(earlier, "O/chain/x");
  ASSERT_TRUE(loop_.run([&] { return earlier.open(); }));
  ASSERT_TRUE(loop_.run([&] { return cell.store("first"); }));
  ASSERT_TRUE(loop_.run([&] { return later.open(); }));
  EXPECT_EQ(loop_.run([&] { return cell.store("second"); }).code(), Errc::unavailable);
  EXPECT_EQ(client_.contents(client_.system_group()).at("O/chain/x"), "first");
}

TEST_F(BackupManagerTest, RetentionKeepsTheLastBackupFromBeforeALoss) {
  Schedule paused = schedule("far");
  paused.paused = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  const auto run = [&] { return wait(call(&BackupManager::run_schedule, "s")->id).items.at(0).backup; };
  run();
  const std::string intact = run();
  db().identity_suffix = file::encode(uint64_t{7});
  for (int i = 0; i < 3; ++i) run();
  EXPECT_TRUE(loop_.run([&] { return repository_->open_backup(intact); }));
  EXPECT_EQ(count_backups(intact), 3u);
  EXPECT_EQ(wait(submit(PruneRequest{intact})).state, JobState::done);
}

TEST_F(BackupManagerTest, AJobNoticesALossWhileASourceWaits) {
  volumes_.add("web", "pages");
  volumes_.delay = seconds(10);
  ASSERT_TRUE(call(&BackupManager::create_schedule, schedule("far")));
  loop_.run_for(seconds(5));
  volumes_.items.at("web").snapshots.at(0).last_loss = client_.epoch() + 1;
  loop_.run_for(seconds(40));
  EXPECT_TRUE(alarms().contains("no_offsite_copy"));
}

TEST_F(BackupManagerTest, AGroupThatLacksARemovedSnapshotDisplacesNothing) {
  volumes_.add("wal", "log");
  Schedule grouped = schedule("far");
  grouped.interval_seconds = 100'000;
  grouped.group = grouped.paused = true;
  grouped.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped));
  const Job complete = wait(call(&BackupManager::run_schedule, "s")->id);
  server_.options().reachable = grouped.paused = false;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped));
  loop_.run_for(seconds(200));
  volumes_.items.at("wal").snapshots.pop_back();
  server_.options().reachable = true;
  loop_.run_for(seconds(200));
  EXPECT_EQ(count_backups(complete.items.at(0).backup), 2u);
  const std::string partial = protection().backup;
  EXPECT_EQ(loop_.run([&] { return repository_->open_backup(partial); })->info.group_size, 2u);
  EXPECT_TRUE(alarms().contains("backup_failed"));
}

TEST_F(BackupManagerTest, RetentionKeepsTheLastCompleteGroup) {
  volumes_.add("wal", "log");
  Schedule grouped = schedule("far");
  grouped.selection = {.volumes = {"db", "wal"}};
  grouped.group = grouped.paused = true;
  grouped.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped));
  const auto run = [&] { return wait(call(&BackupManager::run_schedule, "s")->id); };
  const Job complete = run();
  auto wal = volumes_.items.extract("wal");
  EXPECT_EQ(run().state, JobState::failed);
  EXPECT_EQ(count_backups(complete.items.at(0).backup), 2u);
  volumes_.items.insert(std::move(wal));
  const auto capacity = std::exchange(server_.bucket("far").capacity_bytes, 0);
  EXPECT_EQ(run().error, Errc::no_space);
  EXPECT_EQ(count_backups(complete.items.at(0).backup), 2u);
  server_.bucket("far").capacity_bytes = capacity;
  EXPECT_EQ(run().state, JobState::done);
  for (const JobItem& item : complete.items) EXPECT_EQ(count_backups(item.backup), 1u);
}

TEST_F(BackupManagerTest, OnlyAUserSupersedesABackupThatARecoveryForgot) {
  const std::string first = back_up();
  const auto lagging = client_.contents(client_.system_group());
  const std::string newer = back_up();
  ASSERT_EQ(wait(submit(PruneRequest{first})).state, JobState::done);
  client_.recover(client_.system_group(), lagging);
  loop_.run_for(seconds(15));
  EXPECT_EQ(alarms(), "backup_newer");

  EXPECT_EQ(wait(submit(PruneRequest())).state, JobState::done);
  ASSERT_TRUE(call(&BackupManager::create_schedule, schedule("far")));
  loop_.run_for(seconds(5));
  EXPECT_EQ(alarms(), "backup_failed backup_newer");
  EXPECT_EQ(wait(call(&BackupManager::run_schedule, "s")->id).error, Errc::condition_failed);
  EXPECT_EQ(wait(submit(BackupRequest{.selection = {.all = true}})).error, Errc::condition_failed);
  EXPECT_EQ(protection().backup, newer);
  EXPECT_EQ(wait(submit(BackupRequest{.selection = {.all = true}, .accept_rollback = true})).state, JobState::done);
  EXPECT_EQ(wait(call(&BackupManager::run_schedule, "s")->id).state, JobState::done);
  loop_.run_for(seconds(3));  // for the check of the remote
  EXPECT_EQ(alarms(), "");
  EXPECT_EQ(count_backups(newer), 1u);
}

TEST_F(BackupManagerTest, AChainThatARecoveryForgotIsFound) {
  const auto lagging = client_.contents(client_.system_group());
  const std::string newer = back_up();
  client_.recover(client_.system_group(), lagging);
  loop_.run_for(seconds(15));
  EXPECT_TRUE(wait(submit(BackupRequest{.selection = {.all = true}})).error_message.contains(newer));
  loop_.run_for(seconds(3));  // for the check of the remote
  EXPECT_EQ(alarms(), "backup_newer");
  EXPECT_EQ(wait(submit(BackupRequest{.selection = {.all = true}, .accept_rollback = true})).state, JobState::done);
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupManagerTest, ARunningJobSurvivesOnlyAShortOutage) {
  volumes_.delay = seconds(2);
  for (const int outage_s : {20, 100}) {
    const Id128 id = submit(BackupRequest{.selection = {.all = true}});
    loop_.run_for(seconds(1));
    server_.options().reachable = false;
    loop_.run_for(seconds(outage_s));
    server_.options().reachable = true;
    EXPECT_EQ(wait(id).error, outage_s == 20 ? Errc::ok : Errc::unavailable);
    EXPECT_EQ(db().snapshots.size(), 1u);
  }
}

TEST_F(BackupManagerTest, OneFailingSourceStopsNeitherOthersNorTheConfiguration) {
  loop_.run([&] { return manager().stop(); });
  managers_[0] = BackupManager::create({environment_, client_, factory_, [] { return true; }});
  manager().start({{SourceKind::volume, &volumes_}, {SourceKind::configuration, &configuration_}}, nullptr);
  volumes_.add("web", "pages");
  db().broken = true;
  const Job job = wait(submit(BackupRequest{.selection = {.all = true}}));
  EXPECT_EQ(job.error_message, "volume db: its device has failed");
  std::string report;
  for (const JobItem& item : job.items) report += item.name + ":" + item.state + " ";
  EXPECT_EQ(report, "db:failed web:done configuration:done ");
}

TEST_F(BackupManagerTest, AnyLostWriteLeavesExactlyOneBackup) {
  size_t expected = 0;
  int countdown = 0;
  for (const Fault fault : {Fault::lose_call, Fault::lose_reply}) {
    countdown = 0;
    for (int nth = 1; countdown <= 0; ++nth) {
      const Id128 id = submit(BackupRequest{.selection = {.all = true}});
      countdown = nth;
      client_.set_fault_hook(
          [&](Operation op) { return op == Operation::kv_batch && --countdown == 0 ? fault : Fault::none; });
      const Job job = wait(id);
      client_.set_fault_hook({});
      ASSERT_EQ(job.state, JobState::done) << job.error_message;
      ASSERT_EQ(count_backups(job.items.at(0).backup), ++expected);
      ASSERT_EQ(protection().backup, job.items.at(0).backup);
      ASSERT_EQ(db().snapshots.size(), 1u);
    }
  }
  EXPECT_GT(expected, 10u);
}

TEST_F(BackupManagerTest, CancellingAndReleasingLeaveNoSnapshot) {
  back_up();
  const auto base = db().held;
  volumes_.delay = seconds(1000);
  const Id128 id = submit(BackupRequest{.selection = {.all = true}});
  loop_.run_for(seconds(5));
  EXPECT_EQ(db().held.size(), 2u);
  EXPECT_EQ(call(&BackupManager::release_remote, "far").code(), Errc::condition_failed);
  ASSERT_TRUE(call(&BackupManager::cancel, id));
  EXPECT_EQ(wait(id).state, JobState::cancelled);
  EXPECT_EQ(db().held, base);
  EXPECT_EQ(db().snapshots.size(), 1u);
  ASSERT_TRUE(call(&BackupManager::release_remote, "far"));
  EXPECT_TRUE(db().snapshots.empty());
}

TEST_F(BackupManagerTest, AFailedRestoreIsResumedOrDiscarded) {
  const RestoreRequest request{back_up(), {.name = "copy"}};
  volumes_.restore_error = Errc::io_error;
  const Job first = wait(submit(request));
  EXPECT_EQ(first.error, Errc::io_error);
  EXPECT_EQ(volumes_.staged.size(), 1u);
  ASSERT_TRUE(call(&BackupManager::cancel, first.id));
  EXPECT_EQ(wait(first.id).state, JobState::cancelled);
  EXPECT_TRUE(volumes_.staged.empty());

  const Job second = wait(submit(request));
  EXPECT_NE(second.id, first.id);
  volumes_.restore_error = Errc::ok;
  leader_ = 1;
  EXPECT_EQ(submit(request), second.id);
  EXPECT_EQ(wait(second.id).state, JobState::done);
  EXPECT_EQ(volumes_.items.at("copy").text, "one");
}

TEST_F(BackupManagerTest, TheBackupAfterDamageReusesNothing) {
  const std::string damaged = back_up();
  remote::FakeBucket& bucket = server_.bucket("far");
  for (const std::string& key : bucket.keys()) {
    if (key.contains("/packs/")) bucket.corrupt(key, bucket.find(key)->body.size() - 1);
  }
  const Job verified = wait(submit(VerifyRequest{damaged}));
  EXPECT_EQ(verified.error, Errc::corrupt);
  EXPECT_FALSE(verified.items.empty());
  loop_.run_for(seconds(3));  // for the check of the remote
  EXPECT_EQ(alarms(), "backup_damaged");

  Schedule verifying = schedule("far");
  verifying.verify_interval_seconds = 1000;
  verifying.paused = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, verifying));
  EXPECT_EQ(wait(call(&BackupManager::run_schedule, "s")->id).state, JobState::done);
  EXPECT_NE(protection().verified_unix_ns, 0);
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupManagerTest, DamageThatARestoreFindsIsRemembered) {
  const std::string damaged = back_up();
  for (const std::string& key : server_.bucket("far").keys()) {
    if (key.contains("/packs/")) server_.bucket("far").lose(key);
  }
  const Job failed = wait(submit(RestoreRequest{damaged, {.name = "spare"}}));
  EXPECT_EQ(failed.error, Errc::corrupt);
  EXPECT_TRUE(protection().damaged);
  const std::string intact = back_up();
  EXPECT_EQ(wait(submit(VerifyRequest{damaged})).error, Errc::corrupt);
  EXPECT_FALSE(protection().damaged);
  EXPECT_EQ(wait(submit(VerifyRequest{intact})).state, JobState::done);
  wait(submit(PruneRequest{intact}));
  EXPECT_EQ(protection().backup, damaged);
  EXPECT_TRUE(protection().damaged);
}

TEST_F(BackupManagerTest, AnEmptiedBucketIsNoticedByAJobOrAfterAChangeOfTheRemote) {
  for (const bool by_job : {true, false}) {
    const std::string lost = back_up();
    EXPECT_EQ(alarms(), "");
    for (const std::string& key : server_.bucket("far").keys()) server_.bucket("far").lose(key);
    if (by_job) wait(submit(VerifyRequest{lost}));
    ASSERT_TRUE(loop_.run([&] { return manager().open_repository("far", {.create = true}); }));
    if (!by_job) {
      remote::Registry remotes(client_);
      remote::Remote far = loop_.run([&] { return remotes.get("far", {}); }).value();
      far.settings.url += "/";
      ASSERT_TRUE(loop_.run([&] { return remotes.update(far, {}); }));
    }
    loop_.run_for(seconds(15));
    EXPECT_EQ(alarms(), "backup_damaged");
  }
}

TEST_F(BackupManagerTest, ABackupFailsWhileAnObjectHidesTheChains) {
  remote::FakeBucket& bucket = server_.bucket("far");
  bucket.objects_hide_folders = true;
  ASSERT_TRUE(bucket.put("cairn-backup/chains", "stray", {}, server_.now_unix_s()));
  EXPECT_EQ(wait(submit(BackupRequest{.selection = {.all = true}})).error, Errc::corrupt);
  EXPECT_EQ(alarms(), "backup_damaged backup_remote_failed");
  bucket.lose("cairn-backup/chains");
  back_up();
  loop_.run_for(seconds(3));  // for the check of the remote
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupManagerTest, AnArchivedManifestHidesNoLossInAnotherChain) {
  volumes_.add("web", "pages");
  db().id = Id128{{1}};  // the chains are checked in the order of these
  volumes_.items.at("web").id = Id128{{2}};
  const Job job = wait(submit(BackupRequest{.selection = {.all = true}}));
  const auto manifest = [&](size_t i) { return repo::BackupId::parse(job.items.at(i).backup)->manifest_name(); };
  server_.bucket("far").find(manifest(0))->archived = true;
  server_.bucket("far").lose(manifest(1));
  leader_ = 1;
  loop_.run_for(seconds(15));
  EXPECT_TRUE(call(&BackupManager::protection)->at(1).damaged);
}

TEST_F(BackupManagerTest, ALostManifestIsNoticed) {
  back_up();
  server_.bucket("far").lose(repo::BackupId::parse(back_up())->manifest_name());
  leader_ = 1;  // a new leader checks at once
  loop_.run_for(seconds(15));
  EXPECT_EQ(alarms(), "backup_damaged");
  back_up();
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupManagerTest, ALostStagedCopyIsFilledAgain) {
  const std::string first = back_up();
  const Id128 standby = wait(submit(RestoreRequest{first, {.name = "spare"}, true})).id;
  volumes_.staged.clear();
  loop_.run_for(seconds(70));
  EXPECT_EQ(volumes_.staged.size(), 1u);
  volumes_.staged.clear();
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  ASSERT_EQ(wait(standby).state, JobState::done);
  EXPECT_EQ(volumes_.items.at("spare").text, "one");

  for (const bool loses : {true, false}) {
    volumes_.loses_copy_at_publish = loses;
    EXPECT_EQ(wait(submit(RestoreRequest{first, {.name = "plain"}})).error, loses ? Errc::condition_failed : Errc::ok);
  }
}

TEST_F(BackupManagerTest, RemovedBackupsProtectNothingAndTheirPacksGo) {
  const std::string first = back_up();
  const std::string second = back_up();
  EXPECT_EQ(wait(submit(PruneRequest{.foreign_chain = first.substr(0, 16)})).error, Errc::condition_failed);
  EXPECT_EQ(wait(submit(PruneRequest{second})).state, JobState::done);
  EXPECT_EQ(protection().backup, first);
  EXPECT_EQ(wait(submit(PruneRequest{first})).state, JobState::done);
  EXPECT_EQ(alarms(), "no_offsite_copy");
  EXPECT_TRUE(db().snapshots.empty());
  loop_.run_for(seconds(1500));
  for (const std::string& key : server_.bucket("far").keys()) EXPECT_FALSE(key.contains("/packs/")) << key;
  EXPECT_TRUE(manager().metrics().contains("cairn_backup_jobs_total{type=\"backup\",result=\"done\"} 2\n"));
}

TEST_F(BackupManagerTest, AShorterRetentionAppliesToAFullRemote) {
  Schedule paused = schedule("far");
  paused.paused = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  const auto run = [&] { return wait(call(&BackupManager::run_schedule, "s")->id); };
  run();
  const std::string newest = run().items.at(0).backup;
  ASSERT_EQ(count_backups(newest), 2u);
  server_.bucket("far").capacity_bytes = 0;
  paused.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::update_schedule, paused));
  EXPECT_EQ(run().error, Errc::no_space);
  EXPECT_EQ(count_backups(newest), 1u);
  EXPECT_EQ(protection().backup, newest);
}

TEST_F(BackupManagerTest, HistoryAndReportsAreBounded) {
  ASSERT_TRUE(call(&BackupManager::create_schedule, schedule("")));
  for (int i = 0; i < 105; ++i) wait(call(&BackupManager::run_schedule, "s")->id);
  leader_ = 1;
  EXPECT_EQ(call(&BackupManager::jobs)->size(), 100u);
  EXPECT_EQ(db().snapshots.size(), 2u);

  std::vector<JobItem> items(5000, {.name = "volume", .state = "done"});
  items.back().state = "failed";
  items = bounded_job_items(items);
  EXPECT_LT(items.size(), 1000u);
  EXPECT_EQ(std::ranges::count(items, "failed", &JobItem::state), 1);
}

}  // namespace
}  // namespace cairn::backup
