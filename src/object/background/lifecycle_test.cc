#include "object/lifecycle.h"

#include "object/testing/configured_test_fixture.h"

namespace cairn::object {
namespace {

class LifecycleTest : public ConfiguredTest {
 public:
  void set_rule(LifecycleRule rule, bool enabled = true) {
    rule.enabled = enabled;
    ASSERT_TRUE(configure([&](BucketConfig& config) { config.lifecycle = {rule}; }));
  }
  uint64_t pass_on_day(int64_t day) {
    world.wall.offset = kTestDay * day;
    return run(&apply_lifecycle, std::ref(*store), wait(&Store::find_bucket).value(), RangeKeys(),
               std::cref(world.wall), CancelToken{})
        .value();
  }
  // Calls `change` after a pass has listed all keys, while it is busy with the versions of the first.
  void race_with_pass(const std::function<void()>& change) {
    for (int i = 0; i < 100; ++i) write("a", "x");
    const size_t before = records(keys::kVersions);
    world.wall.offset = kTestDay * 2;
    Scope scope(loop);
    scope.spawn(&LifecycleTest::run_pass, this, wait(&Store::find_bucket).value());
    while (scope.running() > 0 && records(keys::kVersions) == before) EXPECT_TRUE(read("a"));
    change();
    EXPECT_GT(scope.running(), 0U);
    run(&Scope::join, &scope);
  }
  Task<void> run_pass(BucketPtr bucket) {
    const Result<uint64_t> removed = co_await apply_lifecycle(*store, std::move(bucket), {}, world.wall, {});
    EXPECT_TRUE(removed);
  }
};

TEST(LifecycleExpiration, DaysEndAtMidnightAndTheEarliestRuleWins) {
  const BucketConfig config{.lifecycle = {{.id = "late", .enabled = true, .expire_days = 5},
                                          {.id = "early", .enabled = true, .expire_days = 2},
                                          {.id = "disabled", .expire_days = 1}}};
  const Expiration found =
      expiration_of(config, {.modified_unix_ns = (kTestDay * 10).ns + seconds(1).ns}).value_or(Expiration());
  EXPECT_EQ(found.unix_s, 13 * 86'400);
  EXPECT_EQ(found.rule, &config.lifecycle[1]);
}

TEST_F(LifecycleTest, APassReadsOnlyThePrefixesOfItsRules) {
  for (const char* key : {"data/1", "data/2", "log/new", "log/old/1", "more", "tmp/1"}) write(key, "x");
  ASSERT_TRUE(configure([](BucketConfig& config) {
    config.lifecycle = {{.id = "a", .enabled = true, .prefix = "tmp/", .expire_days = 1},
                        {.id = "b", .enabled = true, .prefix = "log/old/", .expire_days = 1},
                        {.id = "c", .enabled = true, .prefix = "log/", .expire_days = 9},
                        {.id = "d", .enabled = true, .prefix = std::string(5000, 'a'), .expire_days = 1}};
  }));
  size_t scanned = 0;
  world.client.set_scan_hook([&](const kv::ScanOptions& options, const kv::ScanResult& result) {
    if (options.begin.starts_with(keys::kObjects)) scanned += result.items.size();
  });
  EXPECT_EQ(pass_on_day(3), 2U);
  EXPECT_EQ(scanned, 3U);
  world.client.set_scan_hook({});
}

TEST_F(LifecycleTest, ARuleExpiresOnlyWhatAllOfItsFilterMatches) {
  const Attributes tagged{.tags = {{"kind", "log"}, {"other", "tag"}}};
  write("log/match", "123", tagged);
  write("log/large", "1234", tagged);
  write("log/small", "12", tagged);
  write("log/untagged", "123", {.tags = {{"kind", "data"}}});
  write("other", "123", tagged);
  const LifecycleRule rule{
      .prefix = "log/", .tags = {{"kind", "log"}}, .larger_than = 2, .smaller_than = 4, .expire_days = 2};
  set_rule(rule);
  EXPECT_EQ(pass_on_day(2), 0U);
  set_rule(rule, false);
  EXPECT_EQ(pass_on_day(3), 0U);
  set_rule(rule);
  EXPECT_EQ(pass_on_day(3), 1U);
  EXPECT_EQ(read("log/match").code(), Errc::not_found);
  EXPECT_EQ(used().objects, 4);
}

TEST_F(LifecycleTest, ARuleForSmallObjectsSparesTheManifestsOfLargeOnes) {
  write("static", "[]", {.link = {.kind = Link::Kind::static_segments, .size = 1000}});
  write("dynamic", "x", {.link = {.kind = Link::Kind::dynamic_segments, .target = "segments/a"}});
  write("symlink", "x", {.link = {.kind = Link::Kind::symlink, .target = "b/static"}});
  write("small", "x");
  set_rule({.smaller_than = 1000, .expire_days = 1});
  EXPECT_EQ(pass_on_day(2), 1U);
}

TEST_F(LifecycleTest, ARuleForLargeObjectsSparesASmallOneWithALongManifest) {
  write("static", "a long manifest", {.link = {.kind = Link::Kind::static_segments, .size = 1}});
  set_rule({.larger_than = 5, .expire_days = 1});
  EXPECT_EQ(pass_on_day(2), 0U);
}

TEST_F(LifecycleTest, AVersionThatOneRuleRemovesDoesNotCountAsKeptForAnother) {
  set_versioning(Versioning::enabled);
  const Attributes draft{.tags = {{"kind", "draft"}}};
  for (int i = 0; i <= 7; ++i) write("key", std::to_string(i), i >= 3 ? draft : Attributes());
  ASSERT_TRUE(configure([&](BucketConfig& config) {
    config.lifecycle = {
        {.id = "drafts", .enabled = true, .tags = draft.tags, .noncurrent_days = 1, .noncurrent_kept = 1},
        {.id = "all", .enabled = true, .noncurrent_days = 1, .noncurrent_kept = 3}};
  }));
  EXPECT_EQ(pass_on_day(2), 4U);
  EXPECT_EQ(versions(), (Lines{"key=7*", "key=6", "key=2", "key=1"}));
}

TEST_F(LifecycleTest, AVersionThatAClientDeletesDuringAPassDoesNotCountAsKept) {
  set_versioning(Versioning::enabled);
  write("key", "1");
  write("key", "2");
  const VersionId third = write("key", "3");
  write("key", "4");
  set_rule({.noncurrent_days = 1, .noncurrent_kept = 2});
  race_with_pass([&] { EXPECT_TRUE(erase({"key", third})); });
  EXPECT_EQ(versions({.prefix = "key"}), (Lines{"key=4*", "key=2", "key=1"}));
}

TEST_F(LifecycleTest, AVersionThatWasCurrentAgainDuringAPassIsKept) {
  set_versioning(Versioning::enabled);
  write("key", "restored");
  const VersionId marker = hide("key");
  set_rule({.noncurrent_days = 1});
  race_with_pass([&] {
    EXPECT_TRUE(erase({"key", marker}));
    write("key", "new");
  });
  EXPECT_EQ(versions({.prefix = "key"}), (Lines{"key=new*", "key=restored"}));
}

TEST_F(LifecycleTest, AVersionIsHiddenThenRemovedAndThenItsMarker) {
  set_versioning(Versioning::enabled);
  write("key", "x");
  set_rule({.expire_days = 1, .remove_sole_markers = true, .noncurrent_days = 3});
  EXPECT_EQ(pass_on_day(2), 1U);
  EXPECT_EQ(pass_on_day(5), 0U) << "it has been noncurrent only since day 2, and its marker must stay with it";
  EXPECT_EQ(versions(), (Lines{"key=marker*", "key=x"}));
  EXPECT_EQ(pass_on_day(6), 1U);
  EXPECT_EQ(versions(), Lines{"key=marker*"});
  EXPECT_EQ(pass_on_day(6), 1U);
  EXPECT_EQ(versions(), Lines{});
}

TEST_F(LifecycleTest, TheNewestNoncurrentVersionsAreKeptAcrossPages) {
  set_versioning(Versioning::enabled);
  for (int i = 0; i <= 1100; ++i) write("key", std::to_string(i));
  write("other", "old");
  write("other", "new");
  set_rule({.noncurrent_days = 1, .noncurrent_kept = 2});
  EXPECT_EQ(pass_on_day(2), 1098U);
  EXPECT_EQ(versions(), (Lines{"key=1100*", "key=1099", "key=1098", "other=new*", "other=old"}));
}

TEST_F(LifecycleTest, LockedVersionsArePassedOver) {
  enable_object_lock();
  write("key", "held", {.legal_hold = true});
  write("key", "retained", {.retention = {LockMode::governance, world.wall.unix_ns() + (kTestDay * 5).ns}});
  write("key", "free");
  hide("key");
  set_rule({.remove_sole_markers = true, .noncurrent_days = 1});
  EXPECT_EQ(pass_on_day(4), 1U);
  EXPECT_EQ(pass_on_day(5), 1U);
  EXPECT_EQ(versions(), (Lines{"key=marker*", "key=held"}));
}

TEST_F(LifecycleTest, OldUploadsUnderThePrefixAreAborted) {
  for (const char* key : {"tmp/old", "other"})
    ASSERT_TRUE(wait(&Store::create_upload, std::string(key), ObjectStore::UploadOptions{}));
  set_rule({.prefix = "tmp/", .abort_upload_days = 1});
  EXPECT_EQ(pass_on_day(1), 0U);
  ASSERT_TRUE(wait(&Store::create_upload, std::string("tmp/new"), ObjectStore::UploadOptions{}));
  EXPECT_EQ(pass_on_day(2), 1U);
  const auto left = wait(&Store::list_uploads, ObjectStore::UploadQuery{}).value().uploads;
  ASSERT_EQ(left.size(), 2U);
  EXPECT_EQ(left[1].key, "tmp/new");
}

TEST_F(LifecycleTest, ABucketFromMinioAbortsUploadsThatNoRuleCovers) {
  ASSERT_TRUE(configure([](BucketConfig& config) { config.from_minio = true; }));
  ASSERT_TRUE(wait(&Store::create_upload, std::string("key"), ObjectStore::UploadOptions{}));
  EXPECT_EQ(pass_on_day(1), 0U);
  set_rule({.abort_upload_days = 7});
  EXPECT_EQ(pass_on_day(2), 0U);
  set_rule({.expire_days = 7});
  EXPECT_EQ(pass_on_day(2), 1U);
}

TEST_F(LifecycleTest, AnObjectIsGoneAtItsTimeOfDeletionUnlessItWasReplaced) {
  const Attributes expiring{.delete_at_unix_s = world.wall.unix_ns() / seconds(1).ns + 10};
  write("expires", "x", expiring);
  write("replaced", "x", expiring);
  write("replaced", "y");
  loop.run_for(seconds(10));
  EXPECT_EQ(read("expires").code(), Errc::not_found) << "before any worker has removed it";
  store->start_worker({});
  loop.run_for(seconds(5));
  EXPECT_EQ(versions(), Lines{"replaced=y*"});
  EXPECT_EQ(records(keys::kExpiries), 0U);
}

TEST_F(LifecycleTest, ADeferralAlsoEndsWhileNoGroupIsLed) {
  write("key", "x", {.delete_at_unix_s = world.wall.unix_ns() / seconds(1).ns + 10});
  const auto is_outage = [this, start = loop.now()] {
    return loop.now() < start + seconds(20) || loop.now() > start + kTestDay / 4;
  };
  const auto groups = [this, is_outage] {
    return is_outage() ? world.client.all_groups() : std::vector<engine::GroupId>();
  };
  store->start_worker({.local_groups = groups, .may_lack_writes = is_outage});
  loop.run_for(kTestDay / 4 + seconds(200));
  EXPECT_EQ(records(keys::kExpiries), 1U);
}

TEST_F(LifecycleTest, ExpiryWaitsForALimitedTimeWhileWritesMayBeMissing) {
  write("by-rule", "x");
  write("by-time", "x", {.delete_at_unix_s = world.wall.unix_ns() / seconds(1).ns + 10});
  set_rule({.expire_days = 1});
  world.wall.offset = kTestDay * 3;
  store->start_worker({.may_lack_writes = [] { return true; }});
  loop.run_for(seconds(200));
  EXPECT_TRUE(read("by-rule"));
  EXPECT_EQ(records(keys::kExpiries), 1U);
  loop.run_for(kTestDay / 3);
  EXPECT_EQ(read("by-rule").code(), Errc::not_found);
  EXPECT_EQ(records(keys::kExpiries), 0U);
}

}  // namespace
}  // namespace cairn::object
