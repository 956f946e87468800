#include "admin/testing/restore_fixture.h"
#include "object/keys.h"
#include "object/replication.h"
#include "object/replication/marks.h"
#include "object/store.h"
#include "remote/registry.h"
#include "remote/testing/fake_server.h"

namespace cairn::restore {
namespace {

TEST_F(ClusterRestoreTest, AddsTheMissingVersionsOfAKey) {
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  old_.post("/v1/kms/rotate", {{"name", "vault"}});
  old_.back_up();
  ASSERT_NE(new_.records().at("M/vault"), old_.records().at("M/vault"));
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  EXPECT_EQ(new_.records().at("M/vault"), old_.records().at("M/vault"));
}

TEST_F(ClusterRestoreTest, ABucketGetsNoRemoteThatServesAnotherHere) {
  for (const auto& [site, name] : {std::pair{&old_, "docs"}, std::pair{&new_, "local"}}) {
    remote::Remote far{Id128{{9}}, remote::FakeServer::settings("offsite")};
    far.settings.url += std::string("/") + name;
    remote::Registry remotes(site->world.client);
    ASSERT_TRUE(site->world.loop.run([&] { return remotes.create(far, {}); }));
    ASSERT_TRUE(site->objects(&object::Store::add_bucket, object::BucketInfo{.name = name}, replicated()));
  }
  old_.back_up(*old_.settings);
  EXPECT_FALSE(new_.restore({.dry_run = true}));
  EXPECT_EQ(new_.state("bucket", "docs"), "failed");
}

TEST_F(ClusterRestoreTest, ARemoteFromAnEarlierRestoreMustHaveTheSavedUrl) {
  remote::Registry remotes(old_.world.client);
  remote::Remote far{Id128{{9}}, remote::FakeServer::settings("far/old"), "", 1000};
  far = old_.world.loop.run([&] { return remotes.create(far, {}); }).value();
  old_.back_up();
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  far.settings.url = remote::FakeServer::settings("far/new").url;
  ASSERT_TRUE(old_.world.loop.run([&] { return remotes.update(far, {}); }));
  old_.back_up();
  EXPECT_FALSE(new_.restore());
  EXPECT_EQ(new_.state("remote", "far"), "failed");
}

TEST_F(ClusterRestoreTest, AnUnavailableBucketKeepsItsSavedSettings) {
  client::MemoryClient& client = old_.world.client;
  std::string name = "photos";
  const auto group = [&] { return client.group_of_key(old_.objects(&object::Store::find_bucket, name).value()->id); };
  while (group() == client.system_group()) {
    name += 's';
    ASSERT_LT(name.size(), 40U);
    ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = name},
                             object::BucketConfig{.tags = tags_}));
  }
  old_.back_up(*old_.settings);
  client.set_missing({group()});
  old_.back_up(*old_.settings);
  client.set_missing({});
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  EXPECT_EQ(new_.objects(&object::Store::find_bucket, name).value()->config.tags, tags_);
  EXPECT_TRUE(std::ranges::find(new_.items, name, &backup::JobItem::name)->message.contains("earlier backup"));
}

TEST_F(ClusterRestoreTest, ALostBucketKeepsItsSavedSettings) {
  client::MemoryClient& client = old_.world.client;
  std::string name = "photos";
  const auto group = [&] { return client.group_of_key(old_.objects(&object::Store::find_bucket, name).value()->id); };
  while (group() == client.system_group()) {
    name += 's';
    ASSERT_LT(name.size(), 40U);
    ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = name},
                             object::BucketConfig{.tags = tags_}));
  }
  old_.back_up(*old_.settings);
  client.recover(group(), {});
  old_.world.loop.run_for(seconds(11));  // for the cache of buckets
  old_.back_up(*old_.settings);
  ASSERT_FALSE(old_.records().contains("B/" + name));
  old_.chain_cells.clear();  // The next backup has no base.
  old_.back_up(*old_.settings);
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  ASSERT_EQ(new_.state("bucket", name), "done");
  EXPECT_EQ(new_.objects(&object::Store::find_bucket, name).value()->config.tags, tags_);
}

TEST_F(ClusterRestoreTest, ALostBucketWithReplicasOutranksANewOneWithItsName) {
  client::MemoryClient& client = old_.world.client;
  std::string name = "docs";
  const auto group = [&] { return client.group_of_key(old_.objects(&object::Store::find_bucket, name).value()->id); };
  while (name == "docs" || group() == client.system_group()) {
    name += 's';
    ASSERT_LT(name.size(), 40U);
    ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = name}, replicated()));
  }
  old_.back_up(*old_.settings);
  client.recover(group(), {});
  old_.world.loop.run_for(seconds(11));
  ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = name}, object::BucketConfig()));
  for (int i = 0; i < 2; ++i) old_.back_up(*old_.settings);
  ASSERT_TRUE(new_.restore({.dry_run = true}));
  EXPECT_EQ(new_.state("lost_bucket", name), "planned");
  EXPECT_EQ(new_.state("objects", name), "planned");
  ASSERT_TRUE(old_.objects(&object::Store::remove_bucket, name));
  old_.back_up(*old_.settings);
  ASSERT_TRUE(new_.restore({.dry_run = true}));
  EXPECT_EQ(new_.state("lost_bucket", name), "absent");
  EXPECT_EQ(new_.state("objects", name), "planned");
}

TEST_F(ClusterRestoreTest, ARuleAndItsRemoteArePrerequisitesOfAPull) {
  auto& loop = old_.world.loop;
  const auto is_saved = [&] {
    const auto saved = loop.run([&] { return old_.repository->open_backup(old_.last_configuration); });
    const auto has = loop.run([&] { return old_.settings->pull_prerequisites(saved->tree.get(), {}); }).value();
    return std::ranges::includes(has, loop.run([&] { return old_.settings->pull_prerequisites(nullptr, {}); }).value());
  };
  const auto reports = [&](std::string_view text) {
    return std::ranges::any_of(new_.items, [&](const auto& item) { return item.message.contains(text); });
  };
  remote::Remote far{Id128{{9}}, remote::FakeServer::settings("offsite")};
  remote::Registry remotes(old_.world.client);
  ASSERT_TRUE(loop.run([&] { return remotes.create(far, {}); }));
  EXPECT_TRUE(is_saved());
  ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = "docs"}, replicated()));
  EXPECT_FALSE(is_saved());
  old_.back_up(*old_.settings);
  EXPECT_TRUE(is_saved());
  far = loop.run([&] { return remotes.get("offsite", {}); }).value();
  far.settings.url += "/moved";
  ASSERT_TRUE(loop.run([&] { return remotes.update(far, {}); }));
  EXPECT_FALSE(is_saved());

  // No rule sends the existing objects to the new place yet.
  for (int i = 0; i < 2; ++i) old_.back_up(*old_.settings);
  EXPECT_TRUE(is_saved());
  EXPECT_EQ(new_.restore({.dry_run = true}).code(), Errc::condition_failed);
  EXPECT_EQ(new_.state("replica", "docs"), "failed");
  EXPECT_FALSE(reports("after the restore's date"));
  EXPECT_FALSE(new_.restore({.before_unix_ns = old_.world.wall.unix_ns() + seconds(5).ns, .dry_run = true}));
  EXPECT_TRUE(reports("after the restore's date"));
  const auto cover = [](object::BucketInfo& /*info*/, object::BucketConfig& config) {
    config.replication.rules.at(0).enabled = config.replication.scans_all = true;
    return Result<void>();
  };
  ASSERT_TRUE(loop.run([&] { return old_.store.update_bucket("docs", cover, {}); }));
  EXPECT_FALSE(is_saved());
  old_.back_up(*old_.settings);
  EXPECT_TRUE(is_saved());
  EXPECT_TRUE(new_.restore({.dry_run = true}));

  // A failed mark counts only with the configuration's revision, so there is one for each.
  const Id128 id = loop.run([&] { return old_.store.find_bucket("docs", {}); }).value()->id;
  for (const std::string_view damage : {"a//b", "", "had lost objects", ""}) {
    const bool failed = !damage.empty();
    if (damage == "a//b")
      old_.settings = make_configuration_driver(old_.environment, old_.services);  // no move is known
    object::Commit commit;
    const std::string audit = object::keys::space_prefix(object::keys::kLostReplicas, id);
    damage == "had lost objects" ? commit.put(audit, "") : commit.erase(audit);
    for (uint64_t revision = 0; revision < 8; ++revision) {
      const std::string key = object::keys::replication_mark(object::keys::kFailedMarks, id, "a//b", revision + 1);
      damage == "a//b" ? commit.put(key, object::ReplicationMark{.revision = revision}.encode()) : commit.erase(key);
    }
    auto& client = old_.world.client;
    ASSERT_TRUE(loop.run(
        [&] { return commit.run(client, client.group_of_key(id), mem::Purpose::internal, loop.now() + seconds(5)); }));
    EXPECT_FALSE(is_saved());
    old_.back_up(*old_.settings);
    EXPECT_TRUE(is_saved());
    EXPECT_EQ(new_.restore({.dry_run = true}).has_value(), !failed);
    EXPECT_EQ(reports(failed ? damage : "a//b"), failed);
  }

  // No worker runs, so the scan does not end.
  ASSERT_TRUE(loop.run([&] { return old_.store.replication()->resync("docs", {}); }));
  old_.back_up(*old_.settings);
  EXPECT_TRUE(is_saved());
  EXPECT_EQ(new_.restore({.dry_run = true}).code(), Errc::condition_failed);
  EXPECT_EQ(new_.state("replica", "docs"), "failed");
}

TEST_F(ClusterRestoreTest, NothingIsPulledIntoABucketWithOtherAccess) {
  ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = "open"}, replicated()));
  old_.back_up(*old_.settings);
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  const auto publish = [](object::BucketInfo& /*info*/, object::BucketConfig& config) {
    config.container_headers["x-container-read"] = ".r:*";
    return Result<void>();
  };
  ASSERT_TRUE(new_.world.loop.run([&] { return new_.store.update_bucket("open", publish, {}); }));
  EXPECT_FALSE(new_.restore());
  ASSERT_EQ(new_.state("access", "open"), "failed");
  EXPECT_TRUE(std::ranges::find(new_.items, "access", &backup::JobItem::kind)->message.contains("are not pulled"));
  EXPECT_EQ(new_.state("objects", "open"), "absent");
}

TEST_F(ClusterRestoreTest, ReportsOmittedObjectsAndLifecycleRules) {
  object::BucketConfig config = replicated();
  config.lifecycle.emplace_back().id = "expire";
  ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = "idle"}, config));
  config.replication.rules.at(0).enabled = true;
  config.replication.rules.at(0).prefix = "raw/";
  ASSERT_TRUE(old_.objects(&object::Store::add_bucket, object::BucketInfo{.name = "part"}, config));
  old_.back_up(*old_.settings);
  EXPECT_FALSE(new_.restore());  // No worker runs, so no pull starts.
  ASSERT_EQ(new_.state("lifecycle", "part"), "skipped");
  EXPECT_TRUE(std::ranges::find(new_.items, "idle", &backup::JobItem::name)->message.contains("were disabled"));
  EXPECT_TRUE(std::ranges::find(new_.items, "part", &backup::JobItem::name)->message.contains("filters"));
  ASSERT_TRUE(new_.restore({.configuration_only = true}));
  EXPECT_EQ(new_.state("lifecycle", "part"), "absent");
  EXPECT_EQ(new_.objects(&object::Store::find_bucket, "part").value()->config.lifecycle.size(), 1U);
}

}  // namespace
}  // namespace cairn::restore
