// File systems, shares, schedules and pulls need real nodes: tests/e2e/test_backup_configuration.py.
#include <gtest/gtest.h>

#include "admin/testing/restore_fixture.h"
#include "backup/jobs/fenced_store.h"
#include "backup/jobs/records.h"
#include "backup/repository/layout.h"
#include "base/hex.h"
#include "client_keys/key_store.h"
#include "object/store.h"
#include "remote/registry.h"
#include "remote/testing/fake_server.h"
#include "restore/backup_settings.h"
#include "restore/configuration_backup.h"
#include "restore/records.h"
#include "restore/report.h"

namespace cairn::restore {
namespace {

using backup::SourceKind;

TEST_F(ClusterRestoreTest, ADryRunChangesNothingAndTheDataCanFollowTheConfiguration) {
  new_.world.loop.run_for(seconds(60));
  const auto before = new_.records();
  EXPECT_EQ(new_.restore({.pools = {{"default", "none"}}}).code(), Errc::not_found);
  EXPECT_EQ(new_.restore({.pools = {{"none", "default"}}}).code(), Errc::invalid_argument);
  ASSERT_TRUE(new_.restore({.dry_run = true}));
  EXPECT_EQ(new_.state("volume", "a"), "planned");
  EXPECT_EQ(new_.records(), before);
  EXPECT_EQ(new_.checkpoint.cell.stored, "");
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  EXPECT_TRUE(new_.catalog().volumes.empty());
  ASSERT_TRUE(new_.restore());
  expect_restored(new_);
}

TEST_F(ClusterRestoreTest, AUserIsRestoredOnlyWithItsGroupsAndTheirPolicies) {
  const std::string deny = R"({"Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}})";
  old_.post("/v1/policies", {{"name", "nothing"}, {"policy", deny}});
  old_.post("/v1/groups", {{"name", "staff"}, {"role", "viewer"}, {"policies", nlohmann::json::array({"nothing"})}});
  old_.post("/v1/users", {{"name", "bob"}, {"groups", nlohmann::json::array({"staff"})}});
  old_.back_up();
  new_.post("/v1/groups", {{"name", "early"}});
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  const object::UserPtr bob =
      new_.world.loop.run(&object::Directory::find_user, &new_.store.directory(), "bob", object::CallContext()).value();
  EXPECT_EQ(bob->rights.role, identity::AdminRole::viewer);
  EXPECT_FALSE(bob->rights.policies->incomplete);

  TestSite taken(3, server_);
  taken.post("/v1/policies", {{"name", "nothing"}, {"policy", deny}});
  ASSERT_TRUE(taken.restore({.configuration_only = true}));
  EXPECT_EQ(taken.state("group", "staff"), "skipped");
  EXPECT_FALSE(taken.records().contains("U/bob"));
}

TEST_F(ClusterRestoreTest, OutsideUsersAreRecognizedAgain) {
  old_.post("/v1/oidc-providers", {{"name", "corp"}, {"issuer", "https://id.test"}});
  object::Directory* const directory = &old_.store.directory();
  const auto catalog = old_.world.loop.run(&identity::CatalogStore::read, &directory->catalog(), client::CallContext());
  const object::User ann{.name = "ann@corp", .outside_id = catalog.value()->providers().at("corp")->outside_id("1")};
  ASSERT_TRUE(old_.world.loop.run(&object::Directory::add_user, directory, ann, object::CallContext()));
  old_.back_up();
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  const auto found = new_.world.loop.run(&object::Directory::find_outside_user, &new_.store.directory(), ann.outside_id,
                                         object::CallContext());
  ASSERT_TRUE(found && (*found)->provider);
  EXPECT_EQ((*found)->provider->name, "corp");
}

TEST_F(ClusterRestoreTest, ResumesAfterEachLostCheckpoint) {
  for (int stores = 0; stores < 6; ++stores) {
    TestSite site(3, server_);
    site.checkpoint.stores_left = stores;
    EXPECT_EQ(site.restore().code(), Errc::unavailable) << stores;
    site.checkpoint.stores_left = 1000;
    ASSERT_TRUE(site.resume());
    EXPECT_EQ(site.state("volume", "a"), "done");
    expect_restored(site);
  }
}

TEST_F(ClusterRestoreTest, AResumedJobKeepsItsBackupsAndRevivesNoRevokedKey) {
  new_.checkpoint.stores_left = 2;
  EXPECT_FALSE(new_.restore());
  ASSERT_TRUE(new_.objects(&object::Store::remove_access_key, "ALICEKEY"));
  old_.fill("a", 'x');
  old_.back_up();
  new_.checkpoint.stores_left = 1000;
  ASSERT_TRUE(new_.resume());
  EXPECT_EQ(new_.content("a"), 'a');
  EXPECT_FALSE(new_.records().contains("K/ALICEKEY"));
  EXPECT_EQ(new_.state("backup", "newer"), "skipped");
}

TEST_F(ClusterRestoreTest, AResumedJobRevivesNothingAlsoAfterSkippingAUser) {
  old_.post("/v1/users", {{"name", "bob"}});
  old_.post("/v1/targets", {{"name", "lab"}});
  old_.back_up();
  new_.post("/v1/users", {{"name", "bob"}});
  ASSERT_TRUE(new_.restore());
  ASSERT_TRUE(new_.objects(&object::Store::remove_access_key, "ALICEKEY"));
  new_.remove("/v1/targets/lab");
  new_.remove("/v1/users/bob");
  ASSERT_TRUE(new_.resume());
  EXPECT_FALSE(new_.records().contains("K/ALICEKEY"));
  EXPECT_EQ(new_.state("target", "lab"), "skipped");
  EXPECT_FALSE(new_.catalog().targets.contains("lab"));
  EXPECT_EQ(new_.records().at("U/bob"), old_.records().at("U/bob"));
}

TEST_F(ClusterRestoreTest, ADryRunFailsIfTheDataDoesNotFit) {
  ASSERT_TRUE(new_.restore({.dry_run = true}));
  EXPECT_EQ(new_.state("space", "default"), "planned");
  new_.node.available = backup::kBlockBytes;  // for one of the two volumes
  EXPECT_EQ(new_.restore({.dry_run = true}).code(), Errc::no_space);
}

TEST_F(ClusterRestoreTest, TheReportNamesClientKeysAndWhatNoBackupHas) {
  client_keys::KeyStore keys(old_.world.loop, old_.world.client, {});
  const client_keys::KeyRecord key{.name = "hypervisor", .volumes = {{.name = "a"}}};
  ASSERT_TRUE(old_.world.loop.run(&client_keys::KeyStore::add, &keys, key));
  old_.back_up();
  ASSERT_TRUE(new_.restore());
  EXPECT_EQ(new_.state("client_key", "hypervisor"), "skipped");
  EXPECT_EQ(new_.state("unsaved", "other"), "skipped");
}

TEST_F(ClusterRestoreTest, ATokenIsRestoredOnceItsNameIsFree) {
  new_.post("/v1/tokens", {{"name", "ci"}, {"role", "viewer"}});
  ASSERT_TRUE(new_.restore());
  EXPECT_EQ(new_.state("token", "ci"), "skipped");
  new_.remove("/v1/tokens/ci");
  ASSERT_TRUE(new_.resume());
  EXPECT_EQ(new_.state("token", "ci"), "done");
}

TEST_F(ClusterRestoreTest, AnotherKeyOfTheSameNameMustNotAllowMore) {
  const nlohmann::json restriction{{"name", "vault"}, {"groups", nlohmann::json::array({"staff"})}};
  old_.post("/v1/groups", {{"name", "staff"}});
  old_.post("/v1/kms/restrict", restriction);
  old_.back_up();
  new_.post("/v1/kms/keys", {{"name", "vault"}});
  EXPECT_FALSE(new_.restore({.configuration_only = true}));
  new_.post("/v1/kms/restrict", restriction);
  EXPECT_TRUE(new_.resume({.configuration_only = true}));
}

TEST_F(ClusterRestoreTest, UsesTheStateAtTheChosenTime) {
  const int64_t before = old_.world.wall.unix_ns();
  old_.fill("a", 'x');
  ASSERT_TRUE(old_.objects(&object::Store::remove_bucket, "photos"));
  ASSERT_TRUE(old_.world.run(&block::VolumeManager::remove, "b", true));
  old_.back_up(*old_.volumes);
  ASSERT_TRUE(old_.world.create("unsaved", 1 << 20));
  old_.back_up(*old_.settings);
  ASSERT_TRUE(new_.restore({.dry_run = true}));
  EXPECT_EQ(new_.state("bucket", "photos"), "absent");
  EXPECT_EQ(new_.state("volume", "b"), "skipped");
  EXPECT_EQ(new_.state("volume", "unsaved"), "skipped");
  EXPECT_EQ(new_.restore({.before_unix_ns = 1}).code(), Errc::not_found);
  ASSERT_TRUE(new_.restore({.before_unix_ns = before}));
  EXPECT_EQ(new_.state("bucket", "photos"), "done");
  EXPECT_EQ(new_.content("a"), 'a');
  EXPECT_EQ(new_.content("b"), 'b');
}

TEST_F(ClusterRestoreTest, ANewerVolumeWithAnOldNameIsRestoredToo) {
  ASSERT_TRUE(old_.world.run(&block::VolumeManager::remove, "b", true));
  ASSERT_TRUE(old_.world.create("b", 1 << 20));
  old_.fill("b", 'x');
  old_.back_up(*old_.volumes);
  EXPECT_FALSE(new_.restore());
  EXPECT_EQ(new_.state("name", "b"), "failed");
  EXPECT_EQ(new_.content("newer-" + old_.catalog().volumes.at("b").id.to_string()), 'x');
}

TEST_F(ClusterRestoreTest, AJobThatCouldNotReadTheNewestBackupNeverSucceeds) {
  old_.back_up();
  const std::string manifest = backup::repo::BackupId::parse(old_.last_configuration)->manifest_name();
  bucket_.find(manifest)->archived = true;
  EXPECT_FALSE(new_.restore());
  expect_restored(new_);
  bucket_.find(manifest)->archived = false;
  EXPECT_EQ(new_.resume().code(), Errc::condition_failed);
  EXPECT_TRUE(new_.restore());
}

TEST_F(ClusterRestoreTest, WiderAccessFailsTheRestore) {
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  new_.post("/v1/targets/default/admit", {{"host", "iqn.2026-01.test:other"}, {"secret", "twelve-other"}});
  const auto publish = [](object::BucketInfo& /*info*/, object::BucketConfig& config) {
    config.container_headers["x-container-read"] = ".r:*";
    return Result<void>();
  };
  ASSERT_TRUE(new_.world.loop.run([&] { return new_.store.update_bucket("photos", publish, {}); }));
  EXPECT_FALSE(new_.restore());
  EXPECT_EQ(new_.state("access", "photos"), "failed");
  EXPECT_EQ(new_.state("target", "default"), "failed");
  EXPECT_TRUE(new_.catalog().targets.at("default").members.empty());
}

TEST_F(ClusterRestoreTest, ARepeatedRestoreWithADateFails) {
  ASSERT_TRUE(new_.restore());
  EXPECT_FALSE(new_.restore({.before_unix_ns = old_.world.wall.unix_ns()}));
  EXPECT_EQ(new_.state("volume", "a"), "failed");
}

TEST_F(ClusterRestoreTest, ASecondRestoreNamesWhatAVolumeHolds) {
  const int64_t date = old_.world.wall.unix_ns();
  old_.fill("a", 'x');
  old_.back_up();
  for (const std::string_view end : {"finished", "failed", "cancelled", "single"}) {
    for (const auto& [first, second] : {std::pair<int64_t, int64_t>{0, 0}, {0, date}, {date, 0}, {date, date}}) {
      SCOPED_TRACE(::testing::Message() << end << " " << first << " " << second);
      TestSite site(3, server_);
      const std::string held = old_.chains.at("a") + (first == 0 ? "-2" : "-1");
      site.checkpoint.on_store = [&] {
        if (end != "finished" && site.catalog().volumes.contains("a")) site.checkpoint.stores_left = 0;
      };
      if (end == "single") {
        ASSERT_TRUE(site.world.loop.run(&TestSite::restore_one, &site, held));
      } else {
        ASSERT_EQ(site.restore({.before_unix_ns = first}).has_value(), end == "finished");
      }
      site.checkpoint.on_store = nullptr;
      site.checkpoint.stores_left = 1000;
      site.checkpoint.cell.deposed = false;
      if (end == "cancelled") ASSERT_TRUE(site.resume({}, &backup::ClusterRestorer::discard));
      const bool same_job = end == "failed" && first == second;
      const auto result = same_job ? site.resume({.before_unix_ns = second}) : site.restore({.before_unix_ns = second});
      EXPECT_EQ(result.has_value(), same_job || (first == 0 && second == 0));
      EXPECT_EQ(std::ranges::find(site.items, "a", &backup::JobItem::name)->backup, held);
      EXPECT_EQ(site.content("a"), first == 0 ? 'x' : 'a');
      EXPECT_EQ(site.world.loop.run(&TestSite::restore_one, &site, held).code(), Errc::already_exists);
    }
  }
}

TEST_F(ClusterRestoreTest, AJobNoticesThatItsChoiceHasChanged) {
  const std::string chain = "cairn-backup/chains/" + old_.chains.at("a");
  const auto older = bucket_.keys("cairn-backup/");
  const auto lose_newer = [&](const std::string& prefix) {
    for (const std::string& key : bucket_.keys(prefix)) {
      if (std::ranges::count(older, key) == 0) bucket_.lose(key);
    }
  };
  old_.back_up();
  ASSERT_TRUE(new_.restore());
  lose_newer(chain);
  EXPECT_FALSE(new_.resume());
  EXPECT_EQ(new_.state("volume", "a"), "failed");
  EXPECT_EQ(new_.state("volume", "b"), "done");
  lose_newer("cairn-backup/chains/");
  EXPECT_EQ(new_.resume().code(), Errc::condition_failed);
  EXPECT_TRUE(new_.items.empty());
}

TEST_F(ClusterRestoreTest, AsOfAcceptsNeitherACopyNorTheOriginal) {
  for (TestSite* site : {&new_, &old_}) {
    ASSERT_TRUE(site->restore());
    site->as_of_unix_ns = old_.world.wall.unix_ns();
    EXPECT_FALSE(site->restore());
    EXPECT_EQ(site->state("volume", "a"), "failed");
    EXPECT_TRUE(site->restore({.configuration_only = true}));
  }
}

TEST_F(ClusterRestoreTest, AVolumeThatIsNewerThanTheConfigurationComesBack) {
  const int64_t date = old_.world.wall.unix_ns();
  ASSERT_TRUE(old_.world.create("late", 1 << 20));
  old_.fill("late", 'l');
  old_.back_up(*old_.volumes);
  ASSERT_TRUE(new_.restore());
  EXPECT_EQ(new_.content("late"), 'l');
  EXPECT_FALSE(new_.restore({.before_unix_ns = date}));
  EXPECT_EQ(new_.state("volume", "late"), "skipped");
}

TEST_F(ClusterRestoreTest, ANamesakeIsKeptAndInheritsNothing) {
  new_.post("/v1/users", {{"name", "alice"}, {"access_key", "OTHERKEY"}, {"secret_key", std::string(40, 'o')}});
  ASSERT_TRUE(new_.world.run(&block::VolumeManager::create,
                             block::NewVolume{.name = "a", .bytes = 1 << 20, .target = std::nullopt}));
  new_.fill("a", 'n');
  EXPECT_EQ(new_.restore().code(), Errc::condition_failed);
  EXPECT_FALSE(new_.records().contains("K/ALICEKEY"));
  EXPECT_EQ(new_.state("bucket", "photos"), "failed");
  EXPECT_EQ(new_.state("volume", "a"), "failed");
  EXPECT_EQ(new_.content("a"), 'n');
  EXPECT_TRUE(new_.catalog().places_of(new_.catalog().volumes.at("a").id).empty());
  EXPECT_EQ(new_.content("b"), 'b');
}

TEST_F(ClusterRestoreTest, ADamagedBackupStopsNoOtherAndLeavesNoCopy) {
  for (const std::string& key : bucket_.keys("cairn-backup/chains/" + old_.chains.at("a") + "/packs/"))
    bucket_.lose(key);
  EXPECT_EQ(new_.restore().code(), Errc::corrupt);
  EXPECT_EQ(new_.state("volume", "a"), "failed");
  EXPECT_EQ(new_.content("b"), 'b');
  EXPECT_EQ(new_.catalog().volumes.size(), 1U);
}

TEST_F(ClusterRestoreTest, ABackupThatIsRemovedBeforeItsTurnIsRestored) {
  const auto manifests = bucket_.keys("cairn-backup/chains/" + old_.chains.at("b") + "/backups/");
  new_.checkpoint.on_store = [&] {
    if (new_.catalog().volumes.contains("a")) bucket_.lose(manifests.at(0));
  };
  ASSERT_TRUE(new_.restore());
  EXPECT_EQ(bucket_.find(manifests.at(0)), nullptr);
  expect_restored(new_);
}

TEST_F(ClusterRestoreTest, VanishedBackupsFailTheRestore) {
  const std::string chain = "cairn-backup/chains/" + old_.chains.at("a");
  const auto older = bucket_.keys(chain);
  const int64_t newer_unix_ns = old_.world.wall.unix_ns();
  old_.back_up(*old_.volumes);
  const remote::Remote far{Id128{{9}}, remote::FakeServer::settings("offsite"), std::string(64, 'a')};
  remote::Registry remotes(old_.world.client);
  backup::FencedStore store(old_.environment, old_.world.client);
  ASSERT_TRUE(old_.world.loop.run([&] { return remotes.create(far, {}); }));
  ASSERT_TRUE(old_.world.loop.run([&] { return store.open(); }));
  for (const backup::Source& source : {backup::Source{.id = old_.catalog().volumes.at("a").id, .name = "a"},
                                       backup::Source{.kind = SourceKind::configuration, .name = "configuration"}}) {
    const backup::CopyRecord copy{.remote_id = far.id,
                                  .source = source,
                                  .chain = old_.chains.at(source.name),
                                  .backup = "any",
                                  .url = far.settings.url,
                                  .snapshot_unix_ns = newer_unix_ns};
    ASSERT_TRUE(old_.world.loop.run([&] { return store.write({backup::FencedStore::put(copy)}); }));
  }
  old_.back_up(*old_.settings);
  ASSERT_TRUE(new_.restore({.dry_run = true}));
  for (const std::string& key : bucket_.keys(chain)) {
    if (std::ranges::count(older, key) == 0) bucket_.lose(key);
  }
  EXPECT_EQ(new_.restore({.dry_run = true}).code(), Errc::not_found);
  EXPECT_EQ(new_.state("volume", "a"), "planned");
  EXPECT_EQ(new_.state("backup", "a"), "failed");
  for (int job = 0; job < 2; ++job) EXPECT_EQ(new_.restore().code(), Errc::not_found);
  ASSERT_TRUE(new_.world.run(&block::VolumeManager::remove, "a", true));
  for (const std::string& key : bucket_.keys(chain)) bucket_.lose(key);
  EXPECT_EQ(new_.restore().code(), Errc::not_found);
  EXPECT_EQ(new_.state("volume", "a"), "failed");
  EXPECT_EQ(new_.content("b"), 'b');
}

TEST_F(ClusterRestoreTest, AnInterruptedCopyStaysUntilItIsDiscarded) {
  using Server = remote::FakeServer;
  server_.set_fault_hook([packs = old_.chains.at("a") + "/packs/"](Server::Operation, const std::string& key) {
    return key.contains(packs) ? Server::Fault::refuse : Server::Fault::none;
  });
  EXPECT_EQ(new_.restore().code(), Errc::unavailable);
  EXPECT_EQ(new_.catalog().volumes.size(), 2U);
  ASSERT_TRUE(new_.resume({}, &backup::ClusterRestorer::discard));
  EXPECT_EQ(new_.catalog().volumes.size(), 1U);
  EXPECT_EQ(new_.content("b"), 'b');
}

TEST_F(ClusterRestoreTest, OneOfSeveralClustersMustBeNamed) {
  new_.back_up();
  EXPECT_EQ(new_.restore().code(), Errc::invalid_argument);
  ASSERT_TRUE(new_.restore({.cluster = Id128{{1}}, .dry_run = true}));
  EXPECT_EQ(new_.state("user", "alice"), "planned");
  TestSite third(3, server_);
  EXPECT_EQ(third.restore().code(), Errc::invalid_argument);
  EXPECT_EQ(third.restore({.cluster = Id128{{9}}}).code(), Errc::not_found);
  ASSERT_TRUE(third.restore({.cluster = Id128{{1}}}));
  expect_restored(third);
}

TEST_F(ClusterRestoreTest, WhatARecoveryTookIsNotTakenForDeleted) {
  client::MemoryClient& client = old_.world.client;
  ASSERT_TRUE(old_.world.run(&block::VolumeManager::remove, "b", true));
  auto lagging = old_.records();
  lagging.erase("T/token/ci");
  client.recover(client.system_group(), lagging);
  old_.world.loop.run_for(seconds(60));
  old_.chain_cells.clear();
  old_.back_up(*old_.settings);
  ASSERT_TRUE(old_.objects(&object::Store::remove_access_key, "ALICEKEY"));
  old_.back_up(*old_.settings);
  ASSERT_TRUE(new_.restore());
  EXPECT_EQ(new_.content("b"), 'b');
  EXPECT_EQ(new_.state("token", "ci"), "skipped");
  EXPECT_EQ(new_.state("access_key", "ALICEKEY"), "absent");
}

TEST_F(ClusterRestoreTest, AShareThatARecoveryTookIsReported) {
  old_.planted[Section::share_name]["home"] = "share";
  old_.back_up(*old_.settings);
  const auto lagging = old_.records();
  old_.world.client.recover(old_.world.client.system_group(), lagging);
  old_.world.loop.run_for(seconds(60));
  old_.back_up(*old_.settings);
  ASSERT_TRUE(new_.restore({.dry_run = true}));
  EXPECT_EQ(new_.state("share", "home"), "skipped");
}

TEST_F(ClusterRestoreTest, AVolumeThatLosesDataDuringTheJobFailsUntilItIsRemoved) {
  bool lost = false;
  // When "a" has been reported, and "b" is about to be created.
  int stores_with_a = 0;
  new_.checkpoint.on_store = [&] {
    if (!new_.catalog().volumes.contains("a") || ++stores_with_a != 2) return;
    lost = new_.state("volume", "a") == "done";
    auto groups = new_.world.client.all_groups();
    std::erase(groups, new_.world.client.system_group());
    new_.world.client.lose_chunks(std::set<engine::GroupId>(groups.begin(), groups.end()));
  };
  EXPECT_FALSE(new_.restore());
  ASSERT_TRUE(lost);
  EXPECT_EQ(new_.state("volume", "a"), "failed");
  EXPECT_FALSE(new_.resume());
  EXPECT_EQ(new_.state("volume", "a"), "failed");
  EXPECT_EQ(new_.state("volume", "b"), "done");
  EXPECT_FALSE(new_.restore());
  EXPECT_EQ(new_.state("volume", "a"), "failed");
  ASSERT_TRUE(new_.world.run(&block::VolumeManager::remove, "a", true));
  EXPECT_TRUE(new_.restore());
  EXPECT_EQ(new_.content("a"), 'a');
}

TEST(ClusterRestoreReportTest, CountsRoutineItemsAndListsAllOthers) {
  std::vector<backup::JobItem> items;
  Report report(items, false);
  for (int i = 0; i < 100; ++i) report.add({"user", std::to_string(i)}, Outcome());
  report.add({"user", "bob"}, Outcome::exists());
  ASSERT_EQ(items.size(), 22U);
  EXPECT_EQ(items[20].message, "and 80 more");
  EXPECT_EQ(items[21].state, "skipped");
  report.fail({"user", "3"}, Error(Errc::corrupt, "lost"));
  EXPECT_EQ(items.size(), 22U);
  EXPECT_EQ(items[3].state, "failed");
  EXPECT_EQ(report.status().code(), Errc::corrupt);
}

TEST(SavedConfigurationTest, RecordsKeepTheirBytes) {
  const auto hex = [](const auto& saved) {
    const std::string bytes = encode_saved(saved);
    return to_hex(std::as_bytes(std::span(bytes)));
  };
  const std::string head = "0107" + std::string(30, '0') + "010000007001";
  EXPECT_EQ(hex(SavedSource{Id128{{7}}, "p", Freshness::earlier, {{"n", true, false, true, false}}}),
            head + "01000000010000006e01000100");
  EXPECT_EQ(hex(SavedBucket{Id128{{7}}, "p", Freshness::earlier, "a", "b", "c"}),
            head + "010000006101000000620100000063");
  EXPECT_EQ(hex(SavedRemote{{"name", "a", "b", "c", "d", "e", "f", 2}, "g", 3}),
            "01010000006101000000620100000063010000006401000000650100000066"
            "020000000000000001000000670300000000000000");
  EXPECT_EQ(hex(SavedSchedule{{"name", {.volumes = {"a"}, .all = true}, 2, {3, 4, 5, 6}, false, "b", 7, true}}),
            "010100000001000000610000000000000000010200000000000000"
            "03000000040000000500000006000000000100000062070000000000000001");
  EXPECT_EQ(decode_saved<SavedSource>("\2").code(), Errc::unsupported);
  EXPECT_EQ(decode_saved<SavedSource>("\1").code(), Errc::corrupt);
}

}  // namespace
}  // namespace cairn::restore
