#include "backup/repository/layout.h"
#include "backup/testing/group_schedule_fixture.h"
#include "file/codec.h"

namespace cairn::backup {
namespace {

TEST_F(GroupScheduleTest, APartialRunIsNotAmongTheLast) {
  create({2, 0, 0, 0});
  expect_a_partial_run_displaces_nothing(seconds(1));
}

TEST_F(GroupScheduleTest, APartialRunDoesNotStandForItsPeriod) {
  create({1, 2, 0, 0});
  expect_a_partial_run_displaces_nothing(seconds(3600));
}

TEST_F(GroupScheduleTest, TheStatusWarnsUntilTheGroupIsUploadedTogether) {
  grouped_.remote = "";
  create({2, 0, 0, 0});
  wait(submit(BackupRequest{.selection = {.all = true}}));
  back_up();
  wait(submit(BackupRequest{.selection = {.volumes = {"wal"}}}));
  run();
  EXPECT_TRUE(protection().group_incomplete);
  EXPECT_EQ(alarms(), "backup_group_incomplete");
  volumes_.delay = seconds(10);
  const Id128 whole = submit(BackupRequest{.selection = {.all = true}});
  loop_.run_for(seconds(15));
  EXPECT_EQ(alarms(), "");
  wait(whole);
  EXPECT_EQ(alarms(), "");
}

TEST_F(GroupScheduleTest, ARemovedVolumeCountsWhileTheScheduleNamesIt) {
  grouped_.selection = {.volumes = {"db", "wal"}};
  create({2, 0, 0, 0});
  run();
  auto wal = volumes_.items.extract("wal");
  EXPECT_FALSE(protection().group_incomplete);
  run();
  EXPECT_TRUE(protection().group_incomplete);
  back_up();
  EXPECT_TRUE(protection().group_incomplete);
  grouped_.selection = {.volumes = {"db"}};
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  run();
  EXPECT_FALSE(protection().group_incomplete);
  volumes_.items.insert(std::move(wal));
}

TEST_F(GroupScheduleTest, AnotherScheduleKeepsTheLastCompleteGroup) {
  Schedule local = schedule("");
  local.name = "local";
  local.selection = {.volumes = {"db", "wal"}};
  local.group = local.paused = true;
  create({1, 0, 0, 0});
  ASSERT_TRUE(call(&BackupManager::create_schedule, local));
  grouped_.group = false;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  const std::string complete = run().items.at(0).backup;
  volumes_.items.erase("wal");
  run();
  EXPECT_EQ(count_backups(complete), 2U);
  local.group = false;
  ASSERT_TRUE(call(&BackupManager::update_schedule, local));
  run();
  EXPECT_EQ(count_backups(complete), 3U);  // The incomplete group stays too, since no later group counts.
  EXPECT_TRUE(loop_.run([&] { return repository_->open_backup(complete); }));
}

TEST_F(GroupScheduleTest, AnAbandonedChainKeepsTheLastCompleteGroup) {
  create({1, 0, 0, 0});
  const std::string member = run().items.at(1).backup;
  grouped_.group = false;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  server_.bucket("far").lose(repo::BackupId::parse(run().items.at(0).backup)->manifest_name());
  run();
  EXPECT_TRUE(exists(member));
}

TEST_F(GroupScheduleTest, APartialRunDisplacesNothingAfterAVolumeIsReplaced) {
  grouped_.selection = {.volumes = {"db", "wal"}};
  create({2, 0, 0, 0});
  const std::string complete = run().items.at(0).backup;
  auto wal = volumes_.items.extract("wal");
  EXPECT_EQ(run().state, JobState::failed);
  wal.mapped().id = Id128{{99}};
  volumes_.items.insert(std::move(wal));
  EXPECT_EQ(run().state, JobState::done);
  EXPECT_EQ(count_backups(complete), 3U);
}

TEST_F(GroupScheduleTest, AGroupWithADamagedBackupDisplacesNothing) {
  create({2, 0, 0, 0});
  const Job first = run();
  const std::string damaged = run().items.at(0).backup;
  lose_packs(damaged);
  ASSERT_EQ(wait(submit(VerifyRequest{damaged})).error, Errc::corrupt);
  for (const size_t kept : {3U, 2U}) {
    run();
    for (const JobItem& item : first.items) EXPECT_EQ(count_backups(item.backup), kept);
  }
}

TEST_F(GroupScheduleTest, DamageThatAPromotionFindsIsRecorded) {
  const Id128 standby = wait(submit(RestoreRequest{back_up(), {.name = "spare"}, true})).id;
  db().text = "two";
  const auto intact = server_.bucket("far").keys();
  back_up();
  for (const std::string& key : server_.bucket("far").keys()) {
    if (key.contains("/packs/") && std::ranges::count(intact, key) == 0) server_.bucket("far").lose(key);
  }
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  wait(standby);
  EXPECT_TRUE(protection().damaged);
}

TEST_F(GroupScheduleTest, DamageInAPastStateIsRecorded) {
  server_.bucket("far").versioning = remote::Versioning::enabled;
  const std::string damaged = back_up();
  lose_packs(damaged);
  const JobRequest request{
      .remote = "far", .as_of_unix_ns = seconds(server_.now_unix_s()).ns, .what = VerifyRequest{damaged}};
  ASSERT_EQ(wait(call(&BackupManager::submit, request).value().id).error, Errc::corrupt);
  EXPECT_TRUE(protection().damaged);
}

TEST_F(GroupScheduleTest, AnIntactNewerBackupHidesNoDamageFromRetention) {
  create({2, 0, 0, 0});
  const std::string first = run().items.at(0).backup;
  const std::string damaged = run().items.at(1).backup;
  lose_packs(damaged);
  const Job full = wait(submit(BackupRequest{.selection = {.all = true}, .full = true}));
  ASSERT_EQ(wait(submit(VerifyRequest{damaged})).error, Errc::corrupt);
  ASSERT_EQ(wait(submit(VerifyRequest{full.items.at(1).backup})).state, JobState::done);
  volumes_.items.erase("wal");
  run();
  EXPECT_TRUE(loop_.run([&] { return repository_->open_backup(first); }));
}

TEST_F(GroupScheduleTest, DamageThatAnUploadFindsKeepsTheEarlierRunWithItsConfiguration) {
  add_configuration();
  create({2, 0, 0, 0});
  const Job first = run();
  ASSERT_EQ(first.items.size(), 3U);
  lose_packs(run().items.at(0).backup);
  for (const bool kept : {true, false}) {
    EXPECT_EQ(run().state, JobState::done);
    EXPECT_FALSE(protection().damaged);
    for (const JobItem& item : first.items) EXPECT_EQ(exists(item.backup), kept) << item.name;
  }
}

TEST_F(GroupScheduleTest, AFailedRunDisplacesNoConfiguration) {
  add_configuration();
  create({1, 0, 0, 0});
  const std::string configuration = run().items.at(2).backup;
  for (const bool broken : {true, false}) {
    db().broken = broken;
    run();
    EXPECT_EQ(exists(configuration), broken);
  }
}

TEST_F(GroupScheduleTest, TheConfigurationOfAManualBackupStays) {
  add_configuration();
  const Job first = wait(submit(BackupRequest{.selection = {.all = true}}));
  for (int i = 0; i < 30; ++i) wait(submit(BackupRequest()));
  EXPECT_TRUE(exists(first.items.at(1).backup));
}

TEST_F(GroupScheduleTest, NothingExpiresDuringARestoreOfEverything) {
  struct SlowRestorer final : ClusterRestorer {
    explicit SlowRestorer(Loop& on) : loop(on) {}
    Task<Result<void>> restore(Run job) override { co_return co_await loop.sleep(seconds(10), job.work.cancel); }
    Task<Result<void>> discard(Run /*job*/) override { co_return Result<void>(); }
    Loop& loop;
  } restorer(loop_);
  add_configuration(&restorer);
  create({1, 0, 0, 0});
  const Job first = run();
  const Id128 restore = submit(ClusterRestoreRequest());
  const JobRequest second{.remote = "far", .what = ClusterRestoreRequest{.before_unix_ns = 1}};
  EXPECT_EQ(call(&BackupManager::submit, second).code(), Errc::condition_failed);
  for (const bool kept : {true, false}) {
    run();
    for (const JobItem& item : first.items) EXPECT_EQ(exists(item.backup), kept) << item.name;
    wait(restore);
  }
}

TEST_F(GroupScheduleTest, RetentionWaitsForTheVerification) {
  grouped_.paused = true;
  grouped_.keep.last = 1;
  grouped_.verify_interval_seconds = 100;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped_));
  const std::string intact = run().items.at(0).backup;
  loop_.run_for(seconds(101));
  for (const bool damaged : {true, false}) {
    volumes_.omits_attributes = damaged;
    EXPECT_EQ(run().error, damaged ? Errc::corrupt : Errc::ok);
    EXPECT_EQ(exists(intact), damaged);
  }
}

TEST_F(GroupScheduleTest, ACorruptManifestThatAStandbyPassesOverIsRecorded) {
  const std::string first = back_up();
  wait(submit(RestoreRequest{first, {.name = "spare"}, true}));
  back_up();
  corrupt_manifest(first);
  loop_.run_for(seconds(70));
  leader_ = 1;
  EXPECT_TRUE(protection().damaged);
}

TEST_F(GroupScheduleTest, KnownDamageDoesNotSpreadToTheUploadThatReplacesIt) {
  const std::string damaged = back_up();
  lose_packs(damaged);
  volumes_.delay = seconds(10);
  const Id128 upload = submit(BackupRequest{.selection = {.all = true}});
  loop_.run_for(seconds(5));
  EXPECT_EQ(wait(submit(VerifyRequest{damaged})).error, Errc::corrupt);
  wait(upload);
  EXPECT_FALSE(protection().damaged);
}

TEST_F(GroupScheduleTest, TheStatusIsDamagedWhileARestoreWouldChooseADamagedBackup) {
  ASSERT_TRUE(loop_.run([&] { return volumes_.snapshot({Source{.name = "db"}}, "old", {}, {}); }));
  loop_.run_for(seconds(1));
  const std::string damaged = back_up();
  const auto packs = server_.bucket("far").keys(repo::packs_prefix(damaged.substr(0, 16)));
  const std::string full = wait(submit(BackupRequest{.selection = {.all = true}, .full = true})).items.at(0).backup;
  for (const std::string& key : packs) server_.bucket("far").corrupt(key, 0);
  for (const std::string& backup : {damaged, full}) wait(submit(VerifyRequest{backup}));
  EXPECT_FALSE(protection().damaged);
  wait(submit(PruneRequest{full}));
  EXPECT_TRUE(protection().damaged);
  wait(submit(BackupRequest{.selection = {.all = true}, .snapshot = "old"}));
  EXPECT_TRUE(protection().damaged);
  back_up();
  EXPECT_FALSE(protection().damaged);
}

TEST_F(GroupScheduleTest, DamageKeepsAllGroupsFromBeforeALossEvenIfTheVolumeIsRemoved) {
  create({2, 0, 0, 0});
  const Job first = run();
  lose_packs(run().items.at(1).backup);
  volumes_.items.at("wal").identity_suffix = file::encode(uint64_t{7});
  for (int i = 0; i < 2; ++i) run();
  volumes_.items.erase("wal");
  run();
  for (const JobItem& item : first.items) EXPECT_TRUE(exists(item.backup)) << item.name;
}

TEST_F(GroupScheduleTest, APartialRunDoesNotDisplaceTheGroupFromBeforeALoss) {
  create({1, 0, 0, 0});
  const Job complete = run();
  run_partly();
  db().identity_suffix = file::encode(uint64_t{7});
  EXPECT_EQ(run().state, JobState::done);
  for (const JobItem& item : complete.items) EXPECT_TRUE(exists(item.backup)) << item.name;
}

TEST_F(GroupScheduleTest, HiddenChainsCauseNoFullUploads) {
  create({2, 0, 0, 0});
  const uint64_t full_bytes = uploaded_bytes(run().items.at(0).backup);
  server_.bucket("far").objects_hide_folders = true;
  ASSERT_TRUE(server_.bucket("far").put("cairn-backup/chains", "stray", {}, server_.now_unix_s()));
  EXPECT_EQ(run().error, Errc::corrupt);
  const std::string third = run().items.at(0).backup;
  EXPECT_TRUE(protection().damaged);
  EXPECT_LT(uploaded_bytes(third), full_bytes);
  EXPECT_EQ(count_backups(third), 3U);
}

TEST_F(GroupScheduleTest, AVerificationDoesNotClearHiddenChains) {
  const std::string backup = back_up();
  server_.bucket("far").objects_hide_folders = true;
  ASSERT_TRUE(server_.bucket("far").put("cairn-backup/chains", "stray", {}, server_.now_unix_s()));
  for (int i = 0; i < 2; ++i) {
    wait(submit(VerifyRequest{backup}));
    EXPECT_TRUE(protection().damaged);
  }
}

TEST_F(GroupScheduleTest, AnOverwrittenRemoteIsDamaged) {
  const std::string backup = back_up();
  for (const std::string& key : server_.bucket("far").keys()) server_.bucket("far").corrupt(key, 0);
  EXPECT_EQ(wait(submit(VerifyRequest{backup})).error, Errc::permission_denied);
  EXPECT_TRUE(protection().damaged);
}

TEST_F(GroupScheduleTest, OnlyACompleteGroupClearsDamage) {
  create({2, 0, 0, 0});
  lose_packs(run().items.at(0).backup);
  wait(submit(VerifyRequest{back_up()}));
  EXPECT_TRUE(protection().damaged);
  run();
  EXPECT_FALSE(protection().damaged);
}

TEST_F(GroupScheduleTest, AnIncompleteGroupWithoutSuspectBackupsClearsDamage) {
  create({2, 0, 0, 0});
  run();
  const std::string partial = back_up();
  remote::FakeBucket& bucket = server_.bucket("far");
  bucket.objects_hide_folders = true;
  ASSERT_TRUE(bucket.put("cairn-backup/chains", "stray", {}, server_.now_unix_s()));
  leader_ = 1;  // a new leader checks at once
  loop_.run_for(seconds(15));
  ASSERT_TRUE(protection().damaged);
  bucket.lose("cairn-backup/chains");
  wait(submit(VerifyRequest{partial}));
  EXPECT_FALSE(protection().damaged);
}

TEST_F(GroupScheduleTest, AnOldSnapshotInANewChainClearsNoDamage) {
  ASSERT_TRUE(loop_.run([&] { return volumes_.snapshot({Source{.name = "db"}}, "old", {}, {}); }));
  back_up();
  const std::string lost = back_up();
  server_.bucket("far").lose(repo::BackupId::parse(lost)->manifest_name());
  wait(submit(VerifyRequest{lost}));
  const Job old = wait(submit(BackupRequest{.selection = {.all = true}, .snapshot = "old"}));
  wait(submit(VerifyRequest{old.items.at(0).backup}));
  EXPECT_TRUE(protection().damaged);
}

TEST_F(GroupScheduleTest, ACorruptManifestOfAReplacedBackupIsDamage) {
  const std::string replaced = back_up();
  lose_packs(replaced);
  back_up();
  ASSERT_FALSE(protection().damaged);
  corrupt_manifest(replaced);
  EXPECT_EQ(wait(submit(VerifyRequest{replaced})).error, Errc::corrupt);
  EXPECT_TRUE(protection().damaged);
  wait(submit(PruneRequest{replaced}));
  back_up();
  EXPECT_FALSE(protection().damaged);
}

TEST_F(GroupScheduleTest, RunsFailWhileAManifestIsCorrupt) {
  grouped_.paused = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped_));
  const std::string first = run().items.at(0).backup;
  run();
  corrupt_manifest(first);
  EXPECT_TRUE(run().error_message.contains(first));
  back_up();
  EXPECT_TRUE(protection().damaged);
  wait(submit(PruneRequest{first}));
  EXPECT_EQ(run().state, JobState::done);
  EXPECT_FALSE(protection().damaged);
}

TEST_F(GroupScheduleTest, AnAbandonedChainKeepsItsGroupsFromBeforeALoss) {
  create({2, 0, 0, 0});
  const Job first = run();
  server_.bucket("far").lose(repo::BackupId::parse(run().items.at(0).backup)->manifest_name());
  db().identity_suffix = file::encode(uint64_t{7});
  for (int i = 0; i < 3; ++i) EXPECT_EQ(run().state, JobState::done);
  EXPECT_TRUE(exists(first.items.at(1).backup));
}

TEST_F(GroupScheduleTest, AFullRemoteExpiresTheMembersThatStillFit) {
  create({2, 0, 0, 0});
  const Job first = run();
  const Job second = run();
  grouped_.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  on_request(remote::FakeServer::Operation::put, first.items.at(1).backup.substr(0, 16),
             [this] { server_.bucket("far").capacity_bytes = 0; });
  EXPECT_EQ(run().error, Errc::no_space);
  EXPECT_FALSE(exists(first.items.at(0).backup));
  for (const JobItem& item : second.items) EXPECT_TRUE(exists(item.backup)) << item.name;
}

TEST_F(GroupScheduleTest, ARecreatedScheduleTakesANewSnapshot) {
  for (int i = 0; i < 3; ++i) {
    const int64_t previous = protection().snapshot_unix_ns;
    ASSERT_TRUE(call(&BackupManager::create_schedule, grouped_));
    loop_.run_for(seconds(5));
    EXPECT_GT(protection().snapshot_unix_ns, previous);
    ASSERT_TRUE(call(&BackupManager::remove_schedule, "s"));
  }
}

TEST_F(GroupScheduleTest, ARecreatedScheduleFreesAFullRemote) {
  create({2, 0, 0, 0});
  const std::string first = run().items.at(0).backup;
  run();
  ASSERT_TRUE(call(&BackupManager::remove_schedule, "s"));
  grouped_.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped_));
  server_.bucket("far").capacity_bytes = 0;
  EXPECT_EQ(run().error, Errc::no_space);
  EXPECT_EQ(count_backups(first), 1U);
}

TEST_F(GroupScheduleTest, ARefusedRemovalCausesNoFullUpload) {
  server_.bucket("far").enable_lock(1);
  lose_packs(back_up());
  const std::string full = back_up();
  ASSERT_EQ(wait(submit(PruneRequest{full})).error, Errc::condition_failed);
  EXPECT_FALSE(protection().damaged);
  EXPECT_LT(uploaded_bytes(back_up()), uploaded_bytes(full));
}

TEST_F(GroupScheduleTest, ABackupWhoseManifestWaitsForSpaceBecomesSuspectToo) {
  const std::string first = back_up();
  const BackupRequest all{.selection = {.all = true}};
  on_request(remote::FakeServer::Operation::put, "/backups/", [this] { server_.bucket("far").capacity_bytes = 0; });
  ASSERT_EQ(wait(submit(all)).error, Errc::no_space);
  corrupt_manifest(first);
  ASSERT_FALSE(exists(first));
  ASSERT_EQ(wait(submit(all)).error, Errc::no_space);
  server_.set_fault_hook({});
  server_.bucket("far").capacity_bytes = UINT64_MAX;
  wait(submit(PruneRequest{back_up()}));
  EXPECT_TRUE(protection().damaged);
}

TEST_F(GroupScheduleTest, AVerificationClearsNoDamageThatWasFoundMeanwhile) {
  const std::string first = back_up();
  const std::string second = back_up();
  on_request(remote::FakeServer::Operation::get, "/backups/", [this] { server_.options().latency_max = seconds(20); });
  const Id128 verification = submit(VerifyRequest{second});
  loop_.run_for(milliseconds(100));
  server_.set_fault_hook({});
  server_.options().latency_max = microseconds(200);
  corrupt_manifest(first);
  ASSERT_FALSE(exists(first));
  ASSERT_EQ(call(&BackupManager::job, verification)->state, JobState::running);
  EXPECT_EQ(wait(verification).state, JobState::done);
  EXPECT_TRUE(protection().damaged);
}

TEST_F(GroupScheduleTest, ASourceThatCannotBeVerifiedStopsNoRetentionOfOthers) {
  create({1, 0, 0, 0});
  grouped_.group = false;
  grouped_.verify_interval_seconds = 10;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  const Job first = run();
  loop_.run_for(seconds(11));
  const std::string packs = repo::packs_prefix(first.items.at(0).backup.substr(0, 16));
  on_request(remote::FakeServer::Operation::put, first.items.at(1).backup.substr(0, 16), [this, packs] {
    for (const std::string& key : server_.bucket("far").keys(packs)) server_.bucket("far").find(key)->archived = true;
  });
  EXPECT_EQ(run().error, Errc::permission_denied);
  EXPECT_TRUE(protection().failing);
  EXPECT_TRUE(exists(first.items.at(0).backup));
  EXPECT_FALSE(exists(first.items.at(1).backup));
}

TEST_F(GroupScheduleTest, AVolumeThatIsNewerThanTheRunKeepsNoConfiguration) {
  add_configuration();
  grouped_.interval_seconds = 100'000;
  create({1, 0, 0, 0});
  const std::string configuration = run().items.at(2).backup;
  server_.options().reachable = grouped_.paused = false;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  loop_.run_for(seconds(200));
  volumes_.add("new", "late");
  server_.options().reachable = true;
  loop_.run_for(seconds(200));
  EXPECT_FALSE(exists(configuration));
}

TEST_F(GroupScheduleTest, CompleteGroupsNeedNoManifestOfAnotherVolume) {
  volumes_.add("web", "pages");
  corrupt_manifest(wait(submit(BackupRequest{.selection = {.volumes = {"web"}}})).items.at(0).backup);
  grouped_.selection = {.volumes = {"db", "wal"}};
  create({1, 0, 0, 0});
  const std::string first = run().items.at(0).backup;
  EXPECT_EQ(run().state, JobState::done);
  EXPECT_FALSE(exists(first));
}

TEST_F(GroupScheduleTest, AnOlderBackupOnAnotherRemoteCountsOnlyIfItIsScheduled) {
  server_.create_bucket("old");
  remote::Registry remotes(client_);
  const remote::Remote old{Id128{{8}}, remote::FakeServer::settings("old"), std::string(64, 'a')};
  ASSERT_TRUE(loop_.run([&] { return remotes.create(old, {}); }));
  ASSERT_TRUE(loop_.run([&] { return manager().open_repository("old", {.create = true}); }));
  wait(
      call(&BackupManager::submit, JobRequest{.remote = "old", .what = BackupRequest{.selection = {.all = true}}})->id);
  create({2, 0, 0, 0});
  run();
  EXPECT_FALSE(protection().group_incomplete);
  grouped_.remote = "old";
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  EXPECT_TRUE(protection().group_incomplete);
}

TEST_F(GroupScheduleTest, ABackupFromBeforeTheGroupIsPartial) {
  back_up();
  create({2, 0, 0, 0});
  EXPECT_TRUE(protection().group_incomplete);
  run();
  EXPECT_FALSE(protection().group_incomplete);
}

TEST_F(GroupScheduleTest, AShorterRetentionHelpsAtTheLimitOfSnapshots) {
  volumes_.max_snapshots = 2;
  create({5, 0, 0, 0});
  for (const Errc code : {Errc::ok, Errc::ok, Errc::too_large}) EXPECT_EQ(run().error, code);
  EXPECT_EQ(db().snapshots.size(), 2U);
  grouped_.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::update_schedule, grouped_));
  EXPECT_EQ(run().state, JobState::done);
}

}  // namespace
}  // namespace cairn::backup
