#include "backup/repository/bucket.h"
#include "backup/repository/records.h"
#include "backup/testing/repository_rig.h"
#include "backup/tree/node.h"
#include "reactor/deadline.h"

namespace cairn::backup::repo {
namespace {

class BackupRepository : public RepositoryRig {
 public:
  Errc open_code(Repository::Options options) {
    return code_of([&] { return open(options); });
  }
  Verification verified(const BackupInfo& info) {
    return must([&] { return repository_->verify(info.id); });
  }
  BlockRef block_at(const BackupInfo& info, size_t index) {
    const OpenBackup backup = must([&] { return repository_->open_backup(info.id); });
    return *must([&] { return backup.tree->find(key_at(index)); })->block;
  }
  void corrupt_root(std::string Trees::* tree) {
    const BlockRef root = *decode_node(ChainState::decode(cell_.stored)->head->trees.*tree)->items[0].block;
    bucket_.corrupt(pack_name(chain_->id(), root.pack), root.offset);
  }
  Task<Result<BackupInfo>> back_up_within(Duration limit) {
    Deadline deadline(loop_, loop_.now() + limit);
    CO_TRY(const auto repository, co_await open({.cancel = deadline.token()}));
    CO_TRY(const auto chain, co_await repository->open_chain(&cell_, {}));
    auto result = co_await try_backup(chain.get(), random_content(100));
    co_await chain->close();
    co_return std::move(result);
  }
};

TEST_F(BackupRepository, OpeningNamesWhatIsWrong) {
  EXPECT_EQ(open_code({.key = " " + std::string(64, 'A') + "\r\n"}), Errc::ok);
  EXPECT_EQ(open_code({.key = "\ufeff" + std::string(64, 'a')}), Errc::ok);
  EXPECT_EQ(open_code({.key = "abc"}), Errc::invalid_argument);
  EXPECT_EQ(open_code({.key = std::string(64, 'b'), .create = true}), Errc::permission_denied);
  EXPECT_EQ(open_code({.as_of_unix_ns = unix_ns()}), Errc::invalid_argument);
  EXPECT_EQ(code_of([&] { return repository_->open_backup("../x-1"); }), Errc::invalid_argument);
  EXPECT_EQ(code_of([&] { return repository_->open_backup(chain_->id() + "-1"); }), Errc::not_found);
  EXPECT_EQ(code_of([&] { return repository_->delete_chain(""); }), Errc::invalid_argument);
  bucket_.find(kDescriptorName)->body = "cairn-backup 2\n";
  EXPECT_EQ(open_code({}), Errc::unsupported);
  bucket_.lose(kDescriptorName);
  EXPECT_EQ(open_code({}), Errc::not_found);
  EXPECT_TRUE(bucket_.objects.empty());
}

TEST_F(BackupRepository, AManifestProvesTheKeyWithoutTheDescriptor) {
  back_up({});
  bucket_.corrupt(kDescriptorName, 30);
  EXPECT_EQ(open_code({}), Errc::ok);
  bucket_.lose(kDescriptorName);
  EXPECT_EQ(open_code({}), Errc::ok);
  EXPECT_EQ(open_code({.key = std::string(64, 'b'), .create = true}), Errc::permission_denied);
}

TEST_F(BackupRepository, AFlippedBitInTheFormatNumberIsNotALaterFormat) {
  back_up({});
  bucket_.find(kDescriptorName)->body.at(13) = '3';
  EXPECT_EQ(open_code({}), Errc::ok);
}

TEST_F(BackupRepository, NoDamagedObjectLosesOtherDataOrGoesUnnoticed) {
  const BackupInfo old = back_up(random_content(1));
  const auto old_packs = pack_names();
  const BackupInfo removed = back_up(random_content(1));
  remove_backup(removed);
  const auto earlier_packs = pack_names();
  const BackupInfo head = back_up(random_content(1));
  const BackupId removed_id{removed.chain, removed.sequence};
  struct Case {
    std::string name;
    std::string affected{};  // the backup that must be reported
    bool fails_listing = false;
  };
  std::vector<Case> cases{{kDescriptorName},
                          {removed_id.manifest_name()},
                          {removed_id.tombstone_name(), removed.id, true},
                          {BackupId::parse(old.id)->manifest_name(), old.id, true},
                          {BackupId::parse(head.id)->manifest_name(), head.id, true}};
  for (const std::string& name : pack_names()) {
    cases.push_back({name});
    if (std::ranges::count(old_packs, name) > 0) cases.back().affected = old.id;
    if (std::ranges::count(earlier_packs, name) == 0) cases.back().affected = head.id;
  }
  ASSERT_EQ(cases.size(), bucket_.keys().size());
  const auto objects = bucket_.objects;
  const auto state = cell_.stored;
  loop_.advance(kDay * 2);

  for (const Case& one : cases) {
    SCOPED_TRACE(one.name);
    close_chain();
    bucket_.objects = objects;
    cell_.stored = state;
    bucket_.corrupt(one.name, 0);
    const auto reported = std::make_shared<std::string>();
    const auto record = [reported](const std::string& backup, const Error& /*cause*/) { *reported = backup; };
    repository_ = must([&] { return open({.on_damage = record}); });
    EXPECT_EQ(must([&] { return repository_->list(head.chain, 0); }).unreadable.empty(), !one.fails_listing);
    for (const BackupInfo& info : {old, head}) {
      if (info.id != one.affected) EXPECT_TRUE(restores(info));
      if (!one.fails_listing) EXPECT_EQ(verified(info).damage.empty(), info.id != one.affected);
    }
    EXPECT_EQ(*reported, one.affected);

    chain_ = must([&] { return repository_->open_chain(&cell_, {}); });
    ASSERT_EQ(chain_->id(), head.chain);
    (void)code_of([&] { return chain_->prune(); });  // It may refuse.
    for (const Case& other : cases) {
      if (!other.affected.empty()) EXPECT_NE(bucket_.find(other.name), nullptr) << other.name;
    }
    if (!one.fails_listing) continue;
    // Opening the chain has repaired its head. For the others, a removal is the way out.
    if (one.affected != head.id) must([&] { return chain_->remove({one.affected}); });
    prune_after({});
    EXPECT_TRUE(must([&] { return repository_->list(head.chain, 0); }).unreadable.empty());
    EXPECT_TRUE(restores(head));
  }
}

TEST_F(BackupRepository, ChainsAreListedAndDeleted) {
  server_.options().short_pages = true;
  for (int i = 0; i < 11; ++i) back_up(random_content(1));
  remove_backup(back_up({}));
  const std::string old_chain = chain_->id();
  const auto newest = must([&] { return repository_->list(old_chain, 2); }).backups;
  ASSERT_EQ(newest.size(), 2U);
  EXPECT_EQ(newest[0].id, old_chain + "-10");
  EXPECT_EQ(newest[1].id, old_chain + "-11");
  cell_.stored.clear();
  restart();
  const BackupInfo kept = back_up(random_content(1));
  must([&] { return repository_->delete_chain(old_chain); });
  EXPECT_EQ(must([&] { return repository_->list_chains(); }), std::vector{kept.chain});
  EXPECT_TRUE(restores(kept));
}

TEST_F(BackupRepository, AnObjectInPlaceOfAFolderIsReported) {
  bucket_.enable_lock(10);
  restart();
  const std::string chain = chain_->id();
  const auto past = must([&] { return open({.as_of_unix_ns = unix_ns()}); });
  loop_.advance(seconds(5));
  for (const std::string& name : {kChainsPrefix + chain, kChainsPrefix + chain + "/backups"}) {
    ASSERT_TRUE(bucket_.put(name, "stray", {}, server_.now_unix_s()));
    ASSERT_TRUE(bucket_.remove(name, {}, server_.now_unix_s()));
    for (Repository* repository : {repository_.get(), past.get()}) {
      EXPECT_EQ(must([&] { return repository->list_chains(); }), std::vector{chain});
      EXPECT_EQ(must([&] { return repository->list(chain, 1); }).unreadable.size(), 1U);
    }
    bucket_.lose(name);
  }
  ASSERT_TRUE(bucket_.put("cairn-backup/chains", "stray", {}, server_.now_unix_s()));
  EXPECT_EQ(code_of([&] { return past->list_chains(); }), Errc::corrupt);
}

TEST_F(BackupRepository, VerificationNamesEachPackAndItsKeys) {
  const Content content = random_content(64);  // 16 blocks in each pack
  const BackupInfo info = back_up(content);
  EXPECT_EQ(verified(info).damaged, 0U);
  const std::string flipped = pack_name(info.chain, block_at(info, 3).pack);
  const std::string lost = pack_name(info.chain, block_at(info, 32).pack);
  bucket_.corrupt(flipped, block_at(info, 3).offset);
  bucket_.lose(lost);
  const Verification result = verified(info);
  EXPECT_EQ(result.damaged, 17U);
  ASSERT_EQ(result.damage.size(), 2U);
  EXPECT_EQ(result.damage[0].cause, "pack " + flipped + " is corrupt");
  EXPECT_EQ(result.damage[1].cause, "pack " + lost + " is missing");
  EXPECT_EQ(result.damage[1].keys.begin, key_at(32));
  EXPECT_EQ(result.damage[1].keys.end, key_at(47) + '\0');
  EXPECT_EQ(code_of([&] { return try_restore(info.id); }), Errc::corrupt);
  EXPECT_TRUE(restores(back_up(content)));
}

TEST_F(BackupRepository, KnownDamageIsNotInherited) {
  const Content content = random_content(20);
  BackupInfo info = back_up(content);
  bucket_.corrupt(pack_name(info.chain, block_at(info, 0).pack), 0);
  must([&] { return chain_->distrust(); });
  info = back_up(content);
  corrupt_root(&Trees::table);
  EXPECT_TRUE(restores(info));
  EXPECT_EQ(verified(info).damaged, 1U);
  EXPECT_EQ(verified(back_up(content)).damaged, 0U);

  corrupt_root(&Trees::content);
  EXPECT_EQ(code_of([&] { return try_backup(chain_.get(), content); }), Errc::corrupt);
  restart();
  EXPECT_TRUE(restores(back_up(content)));
}

TEST_F(BackupRepository, APackThatVanishesPreventsTheCommit) {
  const Content content = random_content(20);
  const Upload upload = must([&] { return chain_->begin({}, false); });
  must([&] { return write_all(upload.tree, content); });
  must([&] { return upload.tree->checkpoint("end"); });
  bucket_.lose(pack_names().front());
  EXPECT_EQ(code_of([&] { return chain_->commit({}); }), Errc::corrupt);
  EXPECT_TRUE(listed().empty());
}

TEST_F(BackupRepository, ReadersLookBehindOverwritesAndDeleteMarkers) {
  bucket_.enable_lock(10);
  restart();
  const BackupInfo info = back_up(random_content(40));
  for (const std::string& name : bucket_.keys()) {
    ASSERT_TRUE(bucket_.put(name, "overwritten", {}, server_.now_unix_s()));
    if (rng_.chance(1, 2)) ASSERT_TRUE(bucket_.remove(name, {}, server_.now_unix_s()));
  }
  ASSERT_TRUE(bucket_.put(BackupId::parse(info.id)->tombstone_name(), noise(57), {}, server_.now_unix_s()));
  close_chain();
  repository_ = must([&] { return open({}); });
  EXPECT_EQ(must([&] { return repository_->list(info.chain, 0); }).backups.size(), 1U);
  EXPECT_TRUE(restores(info));
}

TEST_F(BackupRepository, ReadersPassOverAnArchivedVersionAndDoNotCallItCorrupt) {
  bucket_.enable_lock(10);
  restart();
  const BackupInfo info = back_up(random_content(1));
  const std::string name = BackupId::parse(info.id)->manifest_name();
  ASSERT_TRUE(bucket_.put(name, "overwritten", {}, server_.now_unix_s()));
  bucket_.find(name)->archived = true;
  EXPECT_TRUE(restores(info));
  bucket_.objects.at(name).front().archived = true;
  EXPECT_EQ(code_of([&] { return repository_->open_backup(info.id); }), Errc::permission_denied);
}

TEST_F(BackupRepository, OneRoundOfSharesFindsEachDamagedBlockOnce) {
  tuning_.least_share_bytes = 1;
  restart();
  const BackupInfo info = back_up(random_content(100));
  for (const std::string& name : pack_names()) {
    if (bucket_.find(name)->body.size() > 7000) bucket_.corrupt(name, 100);
  }
  const uint64_t damaged = must([&] { return repository_->verify(info.id); }).damaged;
  ASSERT_GT(damaged, 0U);
  uint64_t found = 0;
  size_t shares = 0;
  Verification share;
  do {
    share = must([&] { return repository_->verify_share(info.id, share.next_key, 10); });
    found += share.damaged;
    ++shares;
  } while (!share.next_key.empty());
  EXPECT_EQ(found, damaged);
  EXPECT_GT(shares, 5U);
  EXPECT_LE(shares, 10U);
}

TEST_F(BackupRepository, AnArchivedManifestHidesNoOtherBackupFromARestore) {
  const BackupInfo first = back_up(random_content(1));
  const BackupInfo second = back_up(random_content(2));
  bucket_.find(BackupId::parse(first.id)->manifest_name())->archived = true;
  EXPECT_EQ(code_of([&] { return repository_->list(first.chain, 0); }), Errc::permission_denied);
  const BackupListing listing = must([&] { return repository_->list_readable(first.chain, 0); });
  ASSERT_EQ(listing.backups.size(), 1U);
  EXPECT_EQ(listing.backups[0].id, second.id);
  ASSERT_EQ(listing.unreadable.size(), 1U);
  EXPECT_TRUE(listing.unreadable[0].contains(first.id));
}

TEST_F(BackupRepository, AManifestThatOnlyListingsShowIsUnreadable) {
  using Server = remote::FakeServer;
  const BackupInfo first = back_up(random_content(1));
  const std::string name = BackupId::parse(back_up(random_content(2)).id)->manifest_name();
  const auto versions = bucket_.objects.at(name);
  server_.set_fault_hook([&](Server::Operation operation, const std::string& /*key*/) {
    bucket_.lose(name);
    if (operation == Server::Operation::list) bucket_.objects[name] = versions;
    return Server::Fault::none;
  });
  const BackupListing listing = must([&] { return repository_->list(first.chain, 1); });
  server_.set_fault_hook({});
  EXPECT_EQ(listing.backups.at(0).id, first.id);
  EXPECT_TRUE(listing.unreadable.at(0).contains(name));
}

TEST_F(BackupRepository, AMissingPackNamesTheObjectThatHidesItsVersions) {
  bucket_.versioning = remote::Versioning::enabled;
  bucket_.objects_hide_folders = true;
  restart();
  const BackupInfo info = back_up(random_content(5));
  const int64_t then_unix_ns = unix_ns();
  loop_.advance(kDay);
  close_chain();
  const std::string stray = "cairn-backup/chains/" + info.chain + "/packs";
  ASSERT_TRUE(bucket_.put(stray, "stray", {}, server_.now_unix_s()));
  EXPECT_TRUE(restores(info));
  repository_ = must([&] { return open({.as_of_unix_ns = then_unix_ns}); });
  const auto restored = loop_.run([&] { return try_restore(info.id); });
  ASSERT_EQ(restored.code(), Errc::corrupt);
  EXPECT_TRUE(restored.error().message().contains("is missing; the object " + stray + " is not part of a backup"));
}

TEST_F(BackupRepository, APastViewIgnoresLaterRemovalsAndBackups) {
  bucket_.versioning = remote::Versioning::enabled;
  restart();
  const BackupInfo first = back_up(random_content(5));
  const int64_t then_unix_ns = unix_ns();
  loop_.advance(kDay);
  remove_backup(first);
  const BackupInfo second = back_up(random_content(5));
  close_chain();
  repository_ = must([&] { return open({.as_of_unix_ns = then_unix_ns}); });
  EXPECT_TRUE(restores(first));
  EXPECT_EQ(code_of([&] { return try_restore(second.id); }), Errc::not_found);
  EXPECT_EQ(code_of([&] { return repository_->open_chain(&cell_, {}); }), Errc::invalid_argument);
}

TEST_F(BackupRepository, APastViewIgnoresBackdatedRemovalsButReadsLateReplicas) {
  bucket_.versioning = remote::Versioning::enabled;
  restart();
  const BackupInfo info = back_up(random_content(5));
  const int64_t then_unix_s = server_.now_unix_s();
  loop_.advance(kDay);
  remove_backup(info);
  const int64_t now_unix_s = server_.now_unix_s();
  remote::FakeVersion* const tombstone = bucket_.find(BackupId::parse(info.id)->tombstone_name());
  ASSERT_NE(tombstone, nullptr);
  tombstone->modified_unix_s = then_unix_s;
  tombstone->received_unix_s = now_unix_s;
  for (const std::string& name : pack_names()) bucket_.find(name)->received_unix_s = now_unix_s;
  close_chain();
  repository_ = must([&] { return open({.as_of_unix_ns = seconds(then_unix_s).ns}); });
  EXPECT_TRUE(restores(info));

  tombstone->modified_unix_s = now_unix_s;
  for (auto& [name, versions] : bucket_.objects) {
    for (remote::FakeVersion& version : versions) version.received_unix_s = now_unix_s;
  }
  repository_ = must([&] { return open({.as_of_unix_ns = seconds(then_unix_s).ns}); });
  EXPECT_TRUE(restores(info));
}

TEST_F(BackupRepository, TheOriginalIsTheVersionThatArrivedFirst) {
  for (const int64_t received_unix_s : {0, 25}) {
    const StoredObject object{.versions = {{.modified_unix_s = 30},
                                           {.modified_unix_s = 20, .received_unix_s = received_unix_s},
                                           {.modified_unix_s = 10, .received_unix_s = 40}}};
    EXPECT_EQ(object.original(), &object.versions[1]);
  }
}

TEST_F(BackupRepository, ADeniedDeletionIsAnErrorOnlyWithoutALock) {
  bucket_.enable_lock(1);
  restart();
  const BackupInfo info = back_up(random_content(1));
  const auto deletion = [&] { return code_of([&] { return repository_->delete_chain(info.chain); }); };
  bucket_.denies_delete_version = true;
  EXPECT_EQ(deletion(), Errc::condition_failed);
  loop_.advance(kDay * 3);
  EXPECT_EQ(deletion(), Errc::permission_denied);
  bucket_.find(BackupId::parse(info.id)->manifest_name())->legal_hold = true;
  EXPECT_EQ(deletion(), Errc::condition_failed);
  bucket_.denies_get_legal_hold = true;
  EXPECT_EQ(deletion(), Errc::condition_failed);
}

TEST_F(BackupRepository, CancellingEndsSlowUploads) {
  server_.options().bytes_per_s = 100;
  EXPECT_EQ(code_of([&] { return back_up_within(seconds(10)); }), Errc::timed_out);
  EXPECT_TRUE(pack_names().empty());
}

}  // namespace
}  // namespace cairn::backup::repo
