// The invariants of docs/design/backups.md, on a remote that loses, corrupts, fails to read and brings back objects.
#include <algorithm>
#include <iterator>
#include <map>
#include <set>

#include "backup/repository/layout.h"
#include "backup/testing/manager_fixture.h"
#include "file/codec.h"

namespace cairn::backup {
namespace {

class DamagedRemoteTest : public BackupManagerTest {
 protected:
  using Server = remote::FakeServer;

  void SetUp() override {
    BackupManagerTest::SetUp();
    server_.set_fault_hook([this](Server::Operation operation, const std::string& key) {
      if (operation == Server::Operation::put && unwritable_.contains(key)) return Server::Fault::refuse;
      if (operation == Server::Operation::put) written_.insert(key);
      return operation == Server::Operation::get && failing_.contains(key) ? Server::Fault::refuse
                                                                           : Server::Fault::none;
    });
  }

  remote::FakeBucket& bucket() { return server_.bucket("far"); }
  static std::string manifest(const std::string& id) { return repo::BackupId::parse(id)->manifest_name(); }
  static std::string tombstone(const std::string& id) { return repo::BackupId::parse(id)->tombstone_name(); }

  // As with corrupt metadata at MinIO, every request for these objects fails.
  void break_packs() {
    std::set<std::string> packs;
    for (const std::string& key : bucket().keys()) {
      if (key.contains("/packs/")) packs.insert(key);
    }
    server_.set_fault_hook([packs](Server::Operation /*operation*/, const std::string& key) {
      return packs.contains(key) ? Server::Fault::refuse : Server::Fault::none;
    });
  }

  // It keeps two backups.
  void create_schedule(bool group = false) {
    Schedule paused = schedule("far");
    paused.paused = true;
    paused.group = group;
    paused.interval_seconds = 100'000;
    ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  }
  // Empty if the volume got no backup.
  std::string run_schedule() {
    db().text += "+";
    const Job job = wait(call(&BackupManager::run_schedule, "s")->id);
    return job.items.empty() ? "" : job.items.front().backup;
  }
  Job prune_after_grace() {
    loop_.run_for(seconds(610));
    return wait(submit(PruneRequest()));
  }
  // A new leader checks the remote at once.
  Protection checked_status() {
    leader_ ^= 1;
    loop_.run_for(seconds(5));
    return protection();
  }

  void add_twin_remote() {
    remote::Registry remotes(client_);
    remote::Remote twin{Id128{{8}}, Server::settings("far"), std::string(64, 'a')};
    twin.settings.name = "twin";
    twin.settings.url = "http://alias.invalid/far";
    ASSERT_TRUE(loop_.run([&] { return remotes.create(twin, {}); }));
  }
  Job run_on_twin(decltype(JobRequest::what) what) {
    return wait(call(&BackupManager::submit, JobRequest{.remote = "twin", .what = std::move(what)}).value().id);
  }

  // Without an id, it chooses the newest snapshot. The cluster learns nothing from these reads.
  Task<Result<bool>> restore_on_new_node(std::string id) {
    const Repository::Options options{.key = std::string(64, 'a')};
    CO_TRY(const auto reader,
           co_await Repository::open(environment_, *factory_.open(Server::settings("far")), options));
    if (id.empty()) {
      std::map<int64_t, std::string> listed;
      CO_TRY(const auto chains, co_await reader->list_chains());
      for (const std::string& chain : chains) {
        CO_TRY(const BackupListing listing, co_await reader->list(chain, 0));
        for (const BackupInfo& info : listing.backups) listed[info.snapshot.created_unix_ns] = info.id;
      }
      if (!listed.empty()) id = listed.rbegin()->second;
    }
    CO_TRY(const OpenBackup opened, co_await reader->open_backup(id));
    const auto cursor = opened.tree->scan({.with_data = true});
    CO_TRY(const auto entries, co_await cursor->next());
    co_return entries.at(0).data == volumes_.frozen.at(opened.info.snapshot.identity);
  }
  bool restores(const std::string& id) {
    return loop_.run([&] { return restore_on_new_node(id); }).value_or(false);
  }

  std::set<std::string> failing_;  // keys whose reads get a 5xx
  std::set<std::string> unwritable_;
  std::set<std::string> written_;
};

TEST_F(DamagedRemoteTest, ARevivedBackupDisplacesNothing) {
  create_schedule();
  const std::string good = run_schedule();
  const std::string removed = run_schedule();
  wait(submit(PruneRequest{removed}));
  bucket().lose(tombstone(removed));
  EXPECT_TRUE(checked_status().damaged);
  run_schedule();
  EXPECT_TRUE(restores(good));
  EXPECT_FALSE(restores(removed));
  EXPECT_FALSE(checked_status().damaged);
}

TEST_F(DamagedRemoteTest, AMissingManifestKeepsItsPacksUntilItsBackupIsRemoved) {
  create_schedule();
  const std::string first = run_schedule();
  run_schedule();
  auto missing = bucket().objects.extract(manifest(first));
  EXPECT_TRUE(prune_after_grace().error_message.contains(first));
  bucket().objects.insert(std::move(missing));
  EXPECT_TRUE(restores(first));
  bucket().lose(manifest(first));
  EXPECT_EQ(wait(submit(PruneRequest{first})).state, JobState::done);
}

TEST_F(DamagedRemoteTest, AGroupOutlastsTheAbsenceOfAManifest) {
  volumes_.add("wal", "log");
  create_schedule(true);
  const Job first = wait(call(&BackupManager::run_schedule, "s")->id);
  run_schedule();
  bucket().lose(manifest(first.items.at(0).backup));
  run_schedule();
  EXPECT_TRUE(restores(first.items.at(1).backup));
  EXPECT_TRUE(protection().damaged);
  wait(submit(PruneRequest{first.items.at(0).backup}));
  run_schedule();
  EXPECT_FALSE(restores(first.items.at(1).backup));
  EXPECT_FALSE(protection().damaged);
}

TEST_F(DamagedRemoteTest, AnOlderCopyOfTheBucketKeepsItsExpiredBackups) {
  create_schedule();
  const std::string first = run_schedule();
  const auto older = bucket().objects;
  run_schedule();
  wait(submit(PruneRequest{run_schedule()}));
  bucket().objects = older;
  prune_after_grace();
  EXPECT_TRUE(restores(first));
}

TEST_F(DamagedRemoteTest, AnIncompleteCopyOfTheBucketKeepsItsRemovedBackups) {
  const std::string first = back_up();
  auto copy = bucket().objects;
  db().text = "two";
  const std::string second = back_up();
  wait(submit(PruneRequest{first}));
  copy[manifest(second)] = bucket().objects.at(manifest(second));
  bucket().objects = copy;
  prune_after_grace();
  EXPECT_TRUE(restores(first));
  EXPECT_TRUE(protection().damaged);
}

TEST_F(DamagedRemoteTest, ARollbackThatSparesTheLiveBackupUndoesNoRemoval) {
  back_up();
  const std::string second = back_up();
  const auto older = bucket().objects;
  wait(submit(PruneRequest{back_up()}));
  wait(submit(PruneRequest{second}));
  bucket().objects = older;
  wait(submit(PruneRequest()));
  EXPECT_FALSE(restores(second));
}

TEST_F(DamagedRemoteTest, TheCheckCoversABackupWhoseRemovalHasFailed) {
  back_up();
  const auto older = bucket().objects;
  db().text = "two";
  const std::string second = back_up();
  unwritable_.insert(tombstone(second));
  submit(PruneRequest{second});
  loop_.run_for(seconds(60));
  for (const std::string& key : bucket().keys(repo::packs_prefix(second.substr(0, 16)))) {
    if (!older.contains(key)) bucket().lose(key);
  }
  EXPECT_TRUE(checked_status().damaged);
}

TEST_F(DamagedRemoteTest, TheCheckCoversTheBackupThatARestoreWouldChoose) {
  db().snapshots.push_back({.name = "old", .identity = "old", .created_unix_ns = wall_.unix_ns()});
  volumes_.frozen["old"] = "intact";
  const BackupRequest request{.selection = {.volumes = {"db"}}, .snapshot = "old", .full = true};
  const auto packs = bucket().keys(repo::packs_prefix(wait(submit(request)).items.at(0).backup.substr(0, 16)));
  volumes_.frozen[db().snapshots.back().identity += file::encode(uint64_t{7})] = "zeroes";
  wait(submit(request));
  for (const std::string& key : packs) bucket().lose(key);
  EXPECT_TRUE(checked_status().damaged);
  wait(submit(request));
  EXPECT_TRUE(protection().damaged);
  const std::string later = back_up();
  EXPECT_FALSE(protection().damaged);
  wait(submit(PruneRequest{later}));
  EXPECT_TRUE(protection().damaged);
}

TEST_F(DamagedRemoteTest, ABackupFromAClockThatWasAheadIsNamed) {
  db().snapshots.push_back(
      {.name = "ahead", .identity = "ahead", .created_unix_ns = wall_.unix_ns() + seconds(600).ns});
  volumes_.frozen["ahead"] = "stale";
  const Job ahead = wait(submit(BackupRequest{.selection = {.volumes = {"db"}}, .snapshot = "ahead"}));
  back_up();
  loop_.run_for(seconds(15));
  EXPECT_EQ(alarms(), "backup_remote_failed");
  EXPECT_TRUE(protection().last_error.contains(ahead.items.at(0).backup));
  wait(submit(PruneRequest{ahead.items.at(0).backup}));
  checked_status();
  EXPECT_EQ(alarms(), "");
}

TEST_F(DamagedRemoteTest, AnUnfinishedRemovalKeepsTheDamage) {
  const std::string first = back_up();
  const auto intact = bucket().objects;
  db().text = "two";
  const std::string second = back_up();
  for (const std::string& key : bucket().keys(repo::packs_prefix(second.substr(0, 16)))) {
    if (!intact.contains(key)) bucket().corrupt(key, 0);
  }
  ASSERT_EQ(wait(submit(VerifyRequest{second})).error, Errc::corrupt);
  unwritable_.insert(tombstone(second));
  submit(PruneRequest{second});
  loop_.run_for(seconds(60));
  EXPECT_EQ(wait(submit(VerifyRequest{first})).error, Errc::ok);
  EXPECT_TRUE(protection().damaged);
}

TEST_F(DamagedRemoteTest, AStandbyAppliesNoRemovedBackup) {
  const std::string first = back_up();
  db().text = "unwanted";
  const std::string second = back_up();
  const auto promoted_text = [&](const std::string& name) {
    const Id128 standby = wait(submit(RestoreRequest{first, {.name = name}, true})).id;
    EXPECT_TRUE(call(&BackupManager::promote, standby));
    wait(standby);
    return volumes_.items.at(name).text;
  };
  ASSERT_TRUE(bucket().put(tombstone(second), "corrupt", {}, server_.now_unix_s()));
  EXPECT_EQ(promoted_text("spare"), "one");
  bucket().lose(tombstone(second));
  wait(submit(PruneRequest{second}));
  bucket().lose(tombstone(second));
  EXPECT_EQ(promoted_text("spare2"), "one");
}

TEST_F(DamagedRemoteTest, AFailedRunByHandOutlastsAGoodCheckOfTheRemote) {
  create_schedule();
  ASSERT_FALSE(run_schedule().empty());
  loop_.run_for(seconds(10));
  server_.set_fault_hook([](Server::Operation /*operation*/, const std::string&) { return Server::Fault::refuse; });
  EXPECT_TRUE(run_schedule().empty());
  server_.set_fault_hook([](Server::Operation /*operation*/, const std::string&) { return Server::Fault::none; });
  EXPECT_TRUE(checked_status().failing);
  ASSERT_FALSE(run_schedule().empty());
  EXPECT_FALSE(protection().failing);
}

TEST_F(DamagedRemoteTest, AnUnreadableDescriptorMakesNoOutageDamage) {
  const std::string backup = back_up();
  for (const std::string& key : bucket().keys()) {
    if (key != manifest(backup)) failing_.insert(key);
  }
  EXPECT_EQ(wait(submit(VerifyRequest{backup})).error, Errc::unavailable);
  EXPECT_FALSE(protection().damaged);
  EXPECT_TRUE(protection().failing);
}

TEST_F(DamagedRemoteTest, APackThatCannotBeDeletedStopsNoPruning) {
  const std::string first = back_up();
  const std::string prefix = repo::packs_prefix(first.substr(0, 16));
  const std::vector<std::string> stuck = bucket().keys(prefix);
  break_packs();
  const std::string second = wait(submit(BackupRequest{.selection = {.all = true}, .full = true})).items.at(0).backup;
  for (const std::string& backup : {first, second}) wait(submit(PruneRequest{backup}));
  EXPECT_EQ(prune_after_grace().state, JobState::done);
  EXPECT_EQ(bucket().keys(prefix), stuck);
}

TEST_F(DamagedRemoteTest, ABackupRepairsTheDescriptor) {
  back_up();
  const std::string intact = bucket().find(repo::kDescriptorName)->body;
  for (const uint64_t offset : {0U, 13U, 30U}) {
    bucket().corrupt(repo::kDescriptorName, offset);
    back_up();
    EXPECT_EQ(bucket().find(repo::kDescriptorName)->body, intact);
  }
}

TEST_F(DamagedRemoteTest, ARestoreNeedsNeitherTheDescriptorNorOtherManifests) {
  const std::string first = back_up();
  failing_.insert(manifest(back_up()));
  bucket().lose(repo::kDescriptorName);
  EXPECT_TRUE(restores(first));
  failing_.insert(repo::kDescriptorName);
  EXPECT_TRUE(restores(first));
}

TEST_F(DamagedRemoteTest, AStandbyFollowsPastAStrayTombstone) {
  const std::string first = back_up();
  const Id128 standby = wait(submit(RestoreRequest{first, {.name = "spare"}, true})).id;
  ASSERT_TRUE(bucket().put(tombstone(first), "stray", {}, server_.now_unix_s()));
  db().text = "two";
  back_up();
  ASSERT_TRUE(call(&BackupManager::promote, standby));
  ASSERT_EQ(wait(standby).state, JobState::done);
  EXPECT_EQ(volumes_.items.at("spare").text, "two");
}

TEST_F(DamagedRemoteTest, AnUnreadableForeignChainKeepsOnlyIncompleteGroups) {
  volumes_.add("wal", "log");
  create_schedule(true);
  ASSERT_TRUE(bucket().put(manifest("0123456789abcdef-1"), "corrupt", {}, server_.now_unix_s()));
  const Job partial = wait(call(&BackupManager::run_schedule, "s")->id);
  wait(submit(PruneRequest{partial.items.at(1).backup}));
  const std::string complete = run_schedule();
  for (int i = 0; i < 2; ++i) run_schedule();
  EXPECT_FALSE(restores(complete));
  EXPECT_TRUE(restores(partial.items.at(0).backup));
}

TEST_F(DamagedRemoteTest, ALossThatAnotherRemoteOfTheBucketFindsIsRecorded) {
  add_twin_remote();
  const std::string backup = back_up();
  ASSERT_FALSE(checked_status().damaged);
  bucket().lose(manifest(backup));
  EXPECT_EQ(run_on_twin(VerifyRequest{backup}).error, Errc::not_found);
  EXPECT_TRUE(protection().damaged);
}

TEST_F(DamagedRemoteTest, TheDamageOfANewerBackupOutlastsItsRemote) {
  add_twin_remote();
  back_up();
  const std::string newer = run_on_twin(BackupRequest{.selection = {.all = true}}).items.at(0).backup;
  for (const std::string& key : bucket().keys(repo::packs_prefix(newer.substr(0, 16)))) bucket().corrupt(key, 0);
  EXPECT_EQ(run_on_twin(VerifyRequest{newer}).error, Errc::corrupt);
  ASSERT_TRUE(call(&BackupManager::release_remote, "twin"));
  EXPECT_TRUE(protection().damaged);
  back_up();
  EXPECT_FALSE(checked_status().damaged);
}

TEST_F(DamagedRemoteTest, EachSourceAcceptsItsOwnRollbackPastAnUnreadableManifest) {
  volumes_.add("web", "pages");
  const auto lagging = client_.contents(client_.system_group());
  const BackupRequest web{.selection = {.volumes = {"web"}}};
  bucket().corrupt(manifest(wait(submit(web)).items.at(0).backup), 0);
  client_.recover(client_.system_group(), lagging);
  loop_.run_for(seconds(15));
  EXPECT_EQ(wait(submit(BackupRequest{.selection = {.volumes = {"db"}}, .accept_rollback = true})).error, Errc::ok);
  EXPECT_TRUE(wait(submit(web)).error_message.contains("--accept-rollback"));
}

TEST_F(DamagedRemoteTest, TheConfigurationAcceptsARollbackPastItsUnreadableManifest) {
  loop_.run([&] { return manager().stop(); });
  managers_[0] = BackupManager::create({environment_, client_, factory_, [] { return true; }});
  configuration_.kind = SourceKind::configuration;
  manager().start({{SourceKind::configuration, &configuration_}}, nullptr);
  bucket().corrupt(manifest(wait(submit(BackupRequest())).items.at(0).backup), 0);
  client_.recover(client_.system_group(), client_.contents(client_.system_group()));
  loop_.run_for(seconds(15));
  EXPECT_EQ(wait(submit(BackupRequest())).error, Errc::condition_failed);
  EXPECT_EQ(wait(submit(BackupRequest{.accept_rollback = true})).error, Errc::ok);
}

// For more seeds: --gtest_shuffle --gtest_random_seed=N --gtest_repeat=COUNT.
class RandomRemoteDamageTest : public DamagedRemoteTest, public ::testing::WithParamInterface<int> {
 protected:
  static uint64_t seed() {
    const int round = GTEST_FLAG_GET(shuffle) ? ::testing::UnitTest::GetInstance()->random_seed() : 0;
    return static_cast<uint64_t>(round) * 100 + static_cast<uint64_t>(GetParam());
  }
  bool is_removed(const std::string& id) const { return written_.contains(tombstone(id)); }

  // As indexes of `backups_`.
  std::set<size_t> good_backups() {
    std::set<size_t> good;
    for (size_t i = 0; i < backups_.size(); ++i) {
      if (!is_removed(backups_[i]) && restores(backups_[i])) good.insert(i);
    }
    return good;
  }

  void damage_an_object() {
    constexpr std::array kKinds{"/repository", "/backups/", "/backups/", ".removed", ".removed", "/packs/", "/packs/"};
    const char* const kind = kKinds.at(rng_.below(kKinds.size()));
    std::vector<std::string> keys;
    for (const auto& [key, versions] : originals_) {
      if (key.contains(kind)) keys.push_back(key);
    }
    if (keys.empty()) return;
    const std::string& key = keys[rng_.below(keys.size())];
    const uint64_t dice = rng_.below(4);
    if (failing_.erase(key) > 0 || bucket().find(key) == nullptr) {
      story_ += "\nrevive " + key;
      bucket().objects[key] = originals_.at(key);
    } else if (dice == 0) {
      story_ += "\ncorrupt " + key;
      bucket().corrupt(key, rng_.below(1000));
    } else if (dice == 1) {
      story_ += "\nfail " + key;
      failing_.insert(key);
    } else {
      story_ += "\nlose " + key;
      bucket().lose(key);
    }
    // Only a verification finds damaged data.
    for (const std::string& id : backups_) {
      if (!is_removed(id)) wait(submit(VerifyRequest{id}));
    }
  }

  void run_a_job() {
    std::set<size_t> before = good_backups();
    const uint64_t dice = backups_.empty() ? 0 : rng_.below(8);
    if (dice < 5) {
      const std::string id = run_schedule();
      story_ += "\nback up " + id;
      if (!id.empty()) backups_.push_back(id);
    } else if (dice < 7) {
      const size_t index = backups_.size() - 1 - rng_.below(std::min<size_t>(backups_.size(), 3));
      story_ += "\nremove " + backups_[index];
      wait(submit(PruneRequest{backups_[index]}));
      before.erase(index);
    } else {
      story_ += "\nprune";
      prune_after_grace();
    }
    const std::set<size_t> after = good_backups();
    for (const size_t index : before) {
      EXPECT_TRUE(after.contains(index) || std::distance(after.upper_bound(index), after.end()) >= 2)
          << backups_[index] << " is lost, with " << story_;
    }
    originals_.insert(bucket().objects.begin(), bucket().objects.end());
  }

  SeededRng rng_{seed()};
  std::vector<std::string> backups_;  // oldest first
  std::map<std::string, std::vector<remote::FakeVersion>> originals_;
  std::string story_ = "seed " + std::to_string(seed());
};

TEST_P(RandomRemoteDamageTest, OnlyGoodBackupsDisplaceOthersAndOkMeansRestorable) {
  create_schedule();
  for (int step = 0; step < 24 && !HasFailure(); ++step) {
    if (step >= 4 && rng_.chance(2, 5)) {
      damage_an_object();
    } else {
      run_a_job();
    }
    if (rng_.chance(1, 2)) continue;
    story_ += "\ncheck";
    const Protection status = checked_status();
    if (status.backup.empty() || status.damaged || status.failing) continue;
    EXPECT_TRUE(restores(status.backup)) << story_;
    EXPECT_TRUE(restores("")) << story_;
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, RandomRemoteDamageTest, ::testing::Range(0, 12));

}  // namespace
}  // namespace cairn::backup
