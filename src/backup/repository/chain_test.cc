#include "backup/testing/repository_rig.h"

namespace cairn::backup::repo {
namespace {

class BackupChain : public RepositoryRig {
 public:
  Upload begin_snapshot(std::string identity, bool full = false) {
    return must([&] { return chain_->begin({.identity = identity}, full); });
  }
  void fail_puts(std::string part, Fault fault) {
    server_.set_fault_hook([=](Operation operation, const std::string& key) {
      return operation == Operation::put && key.contains(part) ? fault : Fault::none;
    });
  }
  Task<Result<void>> back_up_and_prune(Content content) {
    CO_TRY(co_await try_backup(chain_.get(), std::move(content)));
    CO_TRY(const BackupListing listing, co_await repository_->list(chain_->id(), 0));
    if (listing.backups.size() > 2) CO_TRY(co_await chain_->remove({listing.backups[rng_.below(3)].id}));
    CO_TRY(co_await chain_->prune());
    co_return Result<void>();
  }
};

TEST_F(BackupChain, ACheckpointSurvivesPruningAndIsResumed) {
  const BackupInfo first = back_up(random_content(30));
  const Content content = snapshots_["next"] = random_content(30);
  Upload upload = begin_snapshot("next");
  must([&] { return write_all(upload.tree, content); });
  must([&] { return upload.tree->checkpoint("end"); });
  EXPECT_EQ(code_of([&] { return chain_->prune(); }), Errc::busy);
  restart();
  remove_backup(first);
  EXPECT_FALSE(chain_->head());
  EXPECT_GT(prune_after(kDay * 2).deleted_bytes, 0U);

  upload = begin_snapshot("another");
  EXPECT_FALSE(upload.base);
  EXPECT_EQ(upload.position, "");
  EXPECT_TRUE(must([&] { return upload.tree->base().find(key_at(3)); }));
  restart();
  upload = begin_snapshot("next");
  EXPECT_EQ(upload.position, "end");
  ASSERT_TRUE(upload.base);
  EXPECT_EQ(upload.base->identity, first.snapshot.identity);
  EXPECT_TRUE(restores(must([&] { return chain_->commit({.snapshot = {.identity = "next"}}); })));
}

TEST_F(BackupChain, AFullBackupResumesOnlyAFullOne) {
  back_up(random_content(3));
  Upload upload = begin_snapshot("next");
  must([&] { return upload.tree->checkpoint("incremental"); });
  restart();
  upload = begin_snapshot("next", true);
  EXPECT_EQ(upload.position, "");
  EXPECT_FALSE(must([&] { return upload.tree->base().find(key_at(0)); }));
  must([&] { return upload.tree->checkpoint("full"); });
  restart();
  EXPECT_EQ(begin_snapshot("next", true).position, "full");
}

TEST_F(BackupChain, InterruptedCommitsAndRemovalsAreCompleted) {
  tuning_.prune_grace = {};
  server_.options().late_max = kDay;
  fail_puts("/backups/", Fault::land_late);
  EXPECT_EQ(code_of([&] { return try_backup(chain_.get(), random_content(5)); }), Errc::unavailable);
  fail_puts(".removed", Fault::refuse);
  restart();
  ASSERT_TRUE(chain_->head());
  const BackupInfo info = *chain_->head();
  EXPECT_TRUE(restores(info));
  EXPECT_EQ(code_of([&] { return chain_->remove({info.id}); }), Errc::unavailable);
  server_.set_fault_hook({});
  restart();
  prune_after(seconds(2));
  EXPECT_TRUE(pack_names().empty());

  server_.land_late_requests();
  EXPECT_EQ(bucket_.keys(backups_prefix(info.chain)).size(), 2U);
  EXPECT_TRUE(listed().empty());
  prune_after(kDay);
  EXPECT_EQ(bucket_.keys(kChainsPrefix).size(), 1U);
  prune_after(kDay * 7);
  EXPECT_TRUE(bucket_.keys(kChainsPrefix).empty());
}

TEST_F(BackupChain, ADeposedLeaderNeitherCommitsNorDeletes) {
  remove_backup(back_up(random_content(5)));
  loop_.advance(kDay * 2);
  const auto before = bucket_.keys();
  begin_snapshot("next");
  cell_.deposed = true;
  EXPECT_EQ(code_of([&] { return chain_->commit({}); }), Errc::unavailable);
  restart();
  EXPECT_EQ(code_of([&] { return chain_->prune(); }), Errc::unavailable);
  EXPECT_EQ(bucket_.keys(), before);
}

TEST_F(BackupChain, ACopyOfTheClusterLeavesTheChainAlone) {
  back_up(random_content(5));
  MemoryCell copy = cell_;
  auto other = must([&] { return repository_->open_chain(&copy, {}); });
  const BackupInfo second = back_up(random_content(5));
  EXPECT_EQ(code_of([&] { return try_backup(other.get(), random_content(5)); }), Errc::unavailable);
  loop_.run([&] { return other->close(); });
  EXPECT_EQ(code_of([&] { return other->prune(); }), Errc::unavailable);
  other = must([&] { return repository_->open_chain(&copy, {}); });
  EXPECT_NE(other->id(), chain_->id());
  EXPECT_EQ(code_of([&] { return other->remove({second.id}); }), Errc::invalid_argument);
  EXPECT_TRUE(restores(second));

  copy = cell_;
  EXPECT_NE(must([&] { return repository_->open_chain(&copy, {.last_loss = 1}); })->id(), chain_->id());
}

TEST_F(BackupChain, ARemovedBackupKeepsItsPacksForTheGracePeriod) {
  const BackupInfo first = back_up(random_content(40));
  const BackupInfo second = back_up(random_content(40));
  EXPECT_EQ(prune_after(kDay * 2).deleted_bytes, 0U);
  remove_backup(first);
  remove_backup(first);
  const PruneResult early = prune_after(kDay / 2);
  EXPECT_TRUE(early.pending);
  EXPECT_EQ(early.deleted_bytes, 0U);
  const PruneResult late = prune_after(kDay);
  EXPECT_FALSE(late.pending);
  EXPECT_EQ(late.deleted_bytes, first.uploaded_bytes);
  EXPECT_TRUE(restores(second));
}

TEST_F(BackupChain, ThePlantedBugLosesOlderBackups) {
  tuning_.planted_bug = PlantedBug::prune_ignores_older_backups;
  restart();
  const BackupInfo first = back_up(random_content(5));
  back_up(random_content(5));
  prune_after(kDay * 2);
  EXPECT_FALSE(restores(first));
}

TEST_F(BackupChain, ACorruptManifestStopsPruningUnlessTheCellRepairsIt) {
  const BackupInfo first = back_up(random_content(5));
  const BackupInfo second = back_up(random_content(5));
  for (const std::string& name : bucket_.keys(backups_prefix(first.chain))) bucket_.corrupt(name, 50);
  EXPECT_EQ(must([&] { return repository_->list(first.chain, 0); }).unreadable.size(), 2U);
  loop_.advance(kDay * 2);
  restart();
  EXPECT_EQ(code_of([&] { return chain_->prune(); }), Errc::corrupt);
  EXPECT_EQ(server_.calls(Operation::remove), 0U);
  restart();
  remove_backup(first);
  EXPECT_EQ(prune_after(kDay * 2).deleted_bytes, first.uploaded_bytes);
  EXPECT_TRUE(restores(second));
}

TEST_F(BackupChain, SparsePacksAreRewritten) {
  Content content = random_content(128);
  BackupInfo last = back_up(content);
  const auto original = pack_names();
  for (int round = 0; round < 2; ++round) {
    for (size_t i = 0; i < 128; ++i) {
      if (i % 8 != 0) content[key_at(i)].second = noise(500);
    }
    remove_backup(std::exchange(last, back_up(content)));
  }
  prune_after(kDay * 2);
  for (const std::string& name : original) EXPECT_EQ(bucket_.find(name), nullptr) << name;
  EXPECT_TRUE(restores(last));
}

TEST_F(BackupChain, AFullRemoteDamagesNothing) {
  const BackupInfo first = back_up(random_content(20));
  bucket_.capacity_bytes = bucket_.used_bytes() + 20'000;
  EXPECT_EQ(code_of([&] { return try_backup(chain_.get(), random_content(200)); }), Errc::no_space);
  restart();
  EXPECT_GT(prune_after(kDay * 2).deleted_bytes, 0U);
  EXPECT_EQ(listed().size(), 1U);
  EXPECT_TRUE(restores(first));
}

TEST_F(BackupChain, ABucketThatRefusesManifestsAndTombstonesCanBeFreed) {
  const BackupInfo first = back_up(random_content(40));
  fail_puts("/backups/", Fault::refuse);
  EXPECT_EQ(code_of([&] { return try_backup(chain_.get(), random_content(40)); }), Errc::unavailable);
  server_.set_fault_hook({});
  bucket_.capacity_bytes = bucket_.used_bytes() - 5000;
  restart();
  EXPECT_FALSE(chain_->head());
  EXPECT_EQ(code_of([&] { return chain_->begin({}, false); }), Errc::no_space);
  restart();
  remove_backup(first);
  EXPECT_TRUE(listed().empty());

  restart();
  EXPECT_EQ(prune_after(kDay * 2).deleted_bytes, first.uploaded_bytes);
  EXPECT_NE(bucket_.find(BackupId{first.chain, first.sequence}.tombstone_name()), nullptr);
  ASSERT_EQ(listed().size(), 1U);
  EXPECT_TRUE(restores(listed().front()));
}

TEST_F(BackupChain, OfTwoCopiesThatCommitAtOnceTheFirstWins) {
  MemoryCell copy = cell_;
  const BackupInfo winner = back_up(random_content(5));
  // The winner's manifest arrives after the loser's last listing.
  const std::string name = BackupId{winner.chain, winner.sequence}.manifest_name();
  const auto versions = bucket_.objects.at(name);
  bucket_.lose(name);
  server_.set_fault_hook([&](Operation operation, const std::string& key) {
    if (operation == Operation::put && key == name) bucket_.objects[name] = versions;
    return Fault::none;
  });
  const auto loser = must([&] { return repository_->open_chain(&copy, {}); });
  EXPECT_EQ(code_of([&] { return try_backup(loser.get(), random_content(5)); }), Errc::unavailable);
  loop_.run([&] { return loser->close(); });
  EXPECT_TRUE(restores(winner));
  EXPECT_NE(must([&] { return repository_->open_chain(&copy, {}); })->id(), winner.chain);

  fail_puts("/backups/", Fault::repeat);  // a retry meets its own manifest
  EXPECT_TRUE(restores(back_up(random_content(5))));
}

TEST_F(BackupChain, CredentialsThatCannotSeeVersioningOnlyRead) {
  const BackupInfo info = back_up(random_content(5));
  close_chain();
  bucket_.denies_get_versioning = true;
  repository_ = must([&] { return open({.create = true}); });
  EXPECT_TRUE(restores(info));
  EXPECT_EQ(code_of([&] { return repository_->open_chain(&cell_, {}); }), Errc::permission_denied);
}

TEST_F(BackupChain, ASmallNodeWritesSmallPacks) {
  EXPECT_EQ(Tuning::for_memory(UINT64_MAX).pack_bytes, Tuning().pack_bytes);
  tuning_ = Tuning::for_memory(256 * kMiB);
  EXPECT_EQ(tuning_.concurrent_jobs, 1U);
  restart();
  EXPECT_TRUE(restores(back_up(random_content(64, kBlockBytes))));
  for (const std::string& name : pack_names()) EXPECT_LT(bucket_.find(name)->body.size(), 3 * kMiB);
}

TEST_F(BackupChain, LocksOfSharedPacksAreExtendedInStrides) {
  bucket_.enable_lock(10);
  restart();
  const Content content = random_content(30);
  back_up(content);
  for (const bool extends : {false, true, false, true}) {
    loop_.advance(kDay * 3);
    server_.counters() = {};
    const BackupInfo info = back_up(content);
    EXPECT_EQ(server_.calls(Operation::put_attribute) > 0, extends);
    EXPECT_GT(info.locked_until_unix_ns, unix_ns() + (kDay * 9).ns);
    for (const std::string& name : pack_names())
      EXPECT_GE(seconds(bucket_.find(name)->retention->until_unix_s).ns, info.locked_until_unix_ns);
  }
  const auto backups = listed();
  EXPECT_EQ(code_of([&] { return chain_->remove({backups[0].id, backups[4].id}); }), Errc::condition_failed);
  EXPECT_EQ(code_of([&] { return repository_->delete_chain(chain_->id()); }), Errc::condition_failed);
  EXPECT_EQ(listed().size(), 5U);
  loop_.advance(kDay * 11);
  for (const BackupInfo& info : backups) remove_backup(info);
  EXPECT_TRUE(prune_after(kDay * 2).pending);
  EXPECT_FALSE(prune_after(kDay * 10).pending);
  EXPECT_EQ(bucket_.objects.size(), 1U);  // no versions or delete markers are left
}

TEST_F(BackupChain, ComplianceModeReusesNoPacksInGovernanceMode) {
  bucket_.enable_lock(1, remote::LockMode::governance);
  restart();
  const Content content = random_content(10);
  back_up(content);
  const auto deletable = pack_names();
  bucket_.enable_lock(30);
  const BackupInfo locked = back_up(content);
  for (const std::string& name : deletable) bucket_.lose(name);
  EXPECT_TRUE(restores(locked));
  EXPECT_EQ(back_up(content).uploaded_bytes, 0U);
}

TEST_F(BackupChain, ALockedPackForWhichEveryRequestFailsIsNoDamage) {
  bucket_.enable_lock(30);
  close_chain();
  int reports = 0;
  repository_ = must([&] { return open({.on_damage = [&](const std::string&, const Error&) { ++reports; }}); });
  chain_ = must([&] { return repository_->open_chain(&cell_, {}); });
  const Content content = random_content(30);
  back_up(content);
  const std::string data =
      std::ranges::max(pack_names(), {}, [&](auto& name) { return bucket_.find(name)->body.size(); });
  --bucket_.find(data)->modified_unix_s;  // The lock of the oldest is checked.
  server_.set_fault_hook(
      [data](Operation /*operation*/, const std::string& key) { return key == data ? Fault::refuse : Fault::none; });
  EXPECT_EQ(code_of([&] { return try_backup(chain_.get(), content); }), Errc::unavailable);
  EXPECT_EQ(reports, 0);
}

TEST_F(BackupChain, EveryReusedPackIsLockedInACopyOfTheBucket) {
  bucket_.enable_lock(30);
  restart();
  const Content content = random_content(30);
  back_up(content);
  const std::optional<remote::Retention> brief({remote::LockMode::compliance, server_.now_unix_s() + 86400});
  for (const std::string& name : pack_names()) {
    for (const auto& copied : {brief, std::optional<remote::Retention>()}) {
      bucket_.find(name)->retention = copied;
      bucket_.find(name)->modified_unix_s = server_.now_unix_s();
      const BackupInfo info = back_up(content);
      EXPECT_EQ(info.uploaded_bytes, 0U);
      ASSERT_TRUE(bucket_.find(name)->retention);
      EXPECT_GE(seconds(bucket_.find(name)->retention->until_unix_s).ns, info.locked_until_unix_ns);
    }
  }

  fail_puts("/backups/", Fault::refuse);
  EXPECT_EQ(code_of([&] { return try_backup(chain_.get(), content); }), Errc::unavailable);
  server_.set_fault_hook({});
  const auto packs = pack_names();
  for (const std::string& name : packs) bucket_.find(name)->retention.reset();
  restart();  // publishes the pending manifest
  for (const std::string& name : packs) EXPECT_TRUE(bucket_.find(name)->retention);
}

TEST_F(BackupChain, RequestsForLocksFollowWhatChanged) {
  bucket_.enable_lock(30);
  restart();
  Content content = random_content(40, 8192);
  for (int i = 0; i < 2; ++i) {  // packs from the second of a commit count as new once more
    back_up(content);
    loop_.advance(kDay);
  }
  const size_t stored = pack_names().size();
  ASSERT_GE(stored, 20U);
  server_.counters() = {};
  content.begin()->second.second = noise(500);
  back_up(content);
  // Two samples at the start, two at the commit, and the descriptor.
  EXPECT_LE(server_.calls(Operation::get_attribute), pack_names().size() - stored + 5);
}

TEST_F(BackupChain, ACopyThatKeepsTheDatesIsLockedDespiteAnInterruption) {
  bucket_.enable_lock(30);
  restart();
  const Content content = random_content(30);
  back_up(content);
  const auto packs = pack_names();
  for (const std::string& refused : packs) {
    loop_.advance(seconds(60));
    back_up(content);
    for (const std::string& name : packs) bucket_.find(name)->retention.reset();
    server_.set_fault_hook([&](Operation operation, const std::string& key) {
      return operation == Operation::put_attribute && key == refused ? Fault::refuse : Fault::none;
    });
    EXPECT_EQ(code_of([&] { return try_backup(chain_.get(), content); }), Errc::unavailable);
    server_.set_fault_hook({});
    back_up(content);
    for (const std::string& name : packs) EXPECT_TRUE(bucket_.find(name)->retention);
  }
}

TEST_F(BackupChain, ACommitInComplianceModeRefusesAnyPackInGovernanceMode) {
  bucket_.enable_lock(30);
  restart();
  const Content content = random_content(30);
  back_up(content);
  begin_snapshot("next");
  const std::string deletable = pack_names().at(1);
  bucket_.find(deletable)->retention->mode = remote::LockMode::governance;
  bucket_.find(deletable)->modified_unix_s = server_.now_unix_s();
  EXPECT_EQ(code_of([&] { return chain_->commit({}); }), Errc::corrupt);
  const BackupInfo locked = back_up(content);
  bucket_.lose(deletable);
  EXPECT_TRUE(restores(locked));
}

TEST_F(BackupChain, OnlyALockThatTheServerConfirmsIsShown) {
  bucket_.enable_lock(30);
  restart();
  const BackupInfo info = back_up(random_content(5));
  const auto expect_shown = [&](int64_t unix_ns) {
    EXPECT_EQ(listed().at(0).locked_until_unix_ns, unix_ns);
    EXPECT_EQ(must([&] { return repository_->open_backup(info.id); }).info.locked_until_unix_ns, unix_ns);
  };
  expect_shown(info.locked_until_unix_ns);
  server_.set_fault_hook([](Operation operation, const std::string&) {
    return operation == Operation::get_attribute ? Fault::refuse : Fault::none;
  });
  expect_shown(0);
  EXPECT_EQ(code_of([&] { return chain_->remove({info.id}); }), Errc::unavailable);
  server_.set_fault_hook({});

  auto& retention = bucket_.find(BackupId::parse(info.id)->manifest_name())->retention;
  retention->until_unix_s = server_.now_unix_s() + 86400;
  expect_shown(seconds(retention->until_unix_s).ns);
  retention.reset();
  expect_shown(0);
  remove_backup(info);
  EXPECT_TRUE(listed().empty());
}

TEST_F(BackupChain, EveryListedBackupSurvivesAFaultyRemote) {
  tuning_.checkpoint_bytes = 3000;
  tuning_.prune_grace = {};
  server_.options().short_pages = true;
  const std::string id = chain_->id();
  Content content = random_content(20, 200);
  for (int round = 0; round < 30; ++round) {
    if (round == 15) bucket_.versioning = remote::Versioning::enabled;
    restart();
    for (int i = 0; i < 4; ++i) content[key_at(rng_.below(30))].second = noise(200);
    server_.set_fault_hook([&](Operation, const std::string&) {
      cell_.deposed = cell_.deposed || rng_.chance(1, 300);
      return rng_.chance(1, 60) ? static_cast<Fault>(1 + rng_.below(5)) : Fault::none;
    });
    const Errc code = code_of([&] { return back_up_and_prune(content); });
    EXPECT_TRUE(code == Errc::ok || code == Errc::unavailable) << errc_name(code);
    server_.set_fault_hook({});
    cell_.deposed = false;
    for (const BackupInfo& info : listed()) ASSERT_TRUE(restores(info)) << round;
  }
  EXPECT_EQ(chain_->id(), id);
  EXPECT_GE(listed().size(), 2U);
}

}  // namespace
}  // namespace cairn::backup::repo
