// Versioning and object lock, one request at a time. The simulator's scenario `versions` adds races and faults.
#include "object/testing/configured_test_fixture.h"

#include "base/reason.h"

namespace cairn::object {
namespace {

class VersionsTest : public ConfiguredTest {
 public:
  int64_t in_days(int64_t days) const { return world.wall.unix_ns() + days * kTestDay.ns; }
  Errc edit(ObjectName name, const std::function<void(Attributes&)>& change, bool bypass_governance = false) {
    const auto apply = [&](ObjectInfo& info) {
      change(info.attributes);
      return Result<void>();
    };
    return wait(&Store::update_object, std::move(name), ObjectEdit{apply, bypass_governance}).code();
  }
  Errc retain(ObjectName name, Retention retention, bool bypass_governance = false) {
    return edit(std::move(name), [&](Attributes& attributes) { attributes.retention = retention; }, bypass_governance);
  }
  // Leaves the bucket as the first release stored it: without a configuration and without usage records.
  void make_released_bucket() {
    const BucketPtr bucket = wait(&Store::find_bucket).value();
    const engine::GroupId group = world.client.group_of_key(bucket->id);
    kv::Batch batch;
    for (const auto& item : world.client.contents(group)) {
      if (item.first.starts_with("n/") || item.first.starts_with("c/")) batch.mutations.push_back({item.first, {}});
    }
    batch.mutations.push_back({keys::bucket_state(bucket->id), BucketRecord{bucket->id, bucket->info}.encode()});
    ASSERT_TRUE(run(&client::Client::kv_batch, &world.client, group, std::move(batch), mem::Purpose::internal,
                    client::CallContext{}));
    loop.run(&Store::close, store.get());
    store = world.open_store();
  }
};

TEST_F(VersionsTest, EachWriteIsAVersionAndADeleteOnlyHidesThem) {
  write("key", "before");
  set_versioning(Versioning::enabled);
  const std::string large = pattern(kChunkedBytes, 1);
  const VersionId first = write("key", large);
  const VersionId second = write("key", "second");
  const VersionId marker = hide("key");
  EXPECT_TRUE(kNullVersion < first && first < second && second < marker);
  EXPECT_EQ(delete_marker_of(read("key").error()), marker);
  EXPECT_TRUE(list({})->objects.empty());
  EXPECT_EQ(read({"key", kNullVersion}), "before");
  EXPECT_TRUE(read({"key", first}).value_or("") == large);
  EXPECT_EQ(read({"key", marker + 1}).reason(), Reason::no_version);
  EXPECT_EQ(used(), (Usage{0, 0, 3, kChunkedBytes + 12}));
  EXPECT_EQ(wait(&Store::remove_bucket).code(), Errc::condition_failed);

  EXPECT_TRUE(erase({"key", marker})->delete_marker);
  EXPECT_EQ(read("key"), "second");
  EXPECT_TRUE(erase({"key", first})->existed);
  EXPECT_FALSE(erase({"key", first})->existed);
  EXPECT_EQ(records(keys::kGarbage), 1U);
  EXPECT_TRUE(erase({"key", second}));
  EXPECT_EQ(read("key"), "before");
  EXPECT_EQ(used(), (Usage{1, 6, 1, 6}));
  EXPECT_TRUE(erase({"key", kNullVersion}));
  EXPECT_EQ(records("o/") + records(keys::kVersions) + records("h/") + records("d/"), 0U);
  EXPECT_TRUE(wait(&Store::remove_bucket));
}

TEST_F(VersionsTest, WhileVersioningIsSuspendedOnlyTheNullVersionIsReplaced) {
  write("key", "a");
  set_versioning(Versioning::enabled);
  write("key", "b");
  set_versioning(Versioning::suspended);
  EXPECT_EQ(write("key", "c"), kNullVersion);
  EXPECT_EQ(versions(), (Lines{"key=c*", "key=b"}));
  EXPECT_EQ(hide("key"), kNullVersion);
  EXPECT_EQ(versions(), (Lines{"key=marker*", "key=b"}));
  EXPECT_EQ(used(), (Usage{0, 0, 1, 1}));
  EXPECT_EQ(records(keys::kSmallData), 1U);
  EXPECT_EQ(configure([](BucketConfig& config) { config.versioning = Versioning::off; }).code(),
            Errc::condition_failed);
}

TEST_F(VersionsTest, AShortScanDoesNotMakeAVersionTheOnlyOne) {
  set_versioning(Versioning::enabled);
  write("key", "old");
  const VersionId newest = write("key", "new");
  world.client.set_scan_hook([](const kv::ScanOptions& /*options*/, kv::ScanResult& page) {
    page.more = page.more || page.items.size() > 1;
    if (page.more) page.items.resize(1);
  });
  EXPECT_TRUE(erase({"key", newest}));
  EXPECT_EQ(read("key"), "old");
}

TEST_F(VersionsTest, AVersionIsFoundByAGatewayThatStillHasTheBucketWithoutVersioning) {
  const auto other = world.open_store();
  ASSERT_TRUE(run(&Store::find_bucket, store.get(), std::string("b"), CallContext{}));
  const ObjectStore::BucketEdit enable = [](BucketInfo& /*info*/, BucketConfig& config) {
    config.versioning = Versioning::enabled;
    return Result<void>();
  };
  Scope scope(loop);
  scope.spawn(
      +[](Store* its, ObjectStore::BucketEdit change) -> Task<void> {
        EXPECT_TRUE(co_await its->update_bucket("b", std::move(change), {}));
      },
      other.get(), enable);
  loop.run_for(milliseconds(5));
  const auto written =
      run(&put, &world, other.get(), std::string("b"), std::string("key"), std::string("x"), WriteConditions{});
  ASSERT_TRUE(run(&Store::remove, other.get(), std::string("b"), ObjectName("key"), WriteConditions{}, CallContext{}));
  EXPECT_EQ(read({"key", written->version}), "x");
  EXPECT_EQ(scope.running(), 1U) << "the change has not been acknowledged yet";
  loop.run(&Scope::join, &scope);
  loop.run(&Store::close, other.get());
}

TEST_F(VersionsTest, ABucketOfTheFirstReleaseIsCountedAndGetsVersioning) {
  constexpr int64_t kObjects = 1100;  // more than one page of the count
  for (int64_t i = 0; i < kObjects; ++i) write(std::to_string(i), "12");
  make_released_bucket();
  write("0", "123");
  ASSERT_TRUE(erase("1"));
  EXPECT_EQ(records("n/"), 0U);
  set_versioning(Versioning::enabled);
  write("2", "1");
  EXPECT_EQ(used(), (Usage{kObjects - 1, 2 * kObjects - 2, kObjects, 2 * kObjects}));
  EXPECT_EQ(read({"2", kNullVersion}), "12");
}

TEST_F(VersionsTest, ComplianceRetentionCanOnlyBeExtended) {
  enable_object_lock();
  const ObjectName name("key", write("key", "x", {.retention = {LockMode::compliance, in_days(2)}}));
  EXPECT_EQ(erase(name, {.bypass_governance = true}).code(), Errc::permission_denied);
  EXPECT_EQ(retain(name, {LockMode::compliance, in_days(1)}, true), Errc::permission_denied);
  EXPECT_EQ(retain(name, {LockMode::governance, in_days(9)}, true), Errc::permission_denied);
  hide("key");
  EXPECT_EQ(retain(name, {LockMode::compliance, in_days(4)}), Errc::ok);
  world.wall.offset = kTestDay * 3;
  EXPECT_EQ(erase(name).code(), Errc::permission_denied);
  world.wall.offset = kTestDay * 4;
  EXPECT_TRUE(erase(name));
}

TEST_F(VersionsTest, GovernanceCanBeBypassedAndALegalHoldCannot) {
  enable_object_lock({.mode = LockMode::governance, .days = 1});
  const ObjectName name("key", write("key", "x"));
  EXPECT_EQ(erase(name).code(), Errc::permission_denied);
  EXPECT_EQ(retain(name, {}), Errc::permission_denied);
  EXPECT_EQ(edit(name, [](Attributes& attributes) { attributes.legal_hold = true; }), Errc::ok);
  EXPECT_EQ(erase(name, {.bypass_governance = true}).code(), Errc::permission_denied);
  EXPECT_EQ(edit(name, [](Attributes& attributes) { attributes.legal_hold = false; }), Errc::ok);
  EXPECT_TRUE(erase(name, {.bypass_governance = true}));
}

TEST_F(VersionsTest, ObjectLockIsNeededForALockAndIsPermanent) {
  EXPECT_EQ(try_write("key", "x", {.legal_hold = true}).code(), Errc::invalid_argument);
  EXPECT_EQ(configure([](BucketConfig& config) { config.object_lock = true; }).code(), Errc::condition_failed);
  enable_object_lock();
  EXPECT_EQ(configure([](BucketConfig& config) { config.object_lock = false; }).code(), Errc::condition_failed);
  EXPECT_EQ(configure([](BucketConfig& config) { config.versioning = Versioning::suspended; }).code(),
            Errc::condition_failed);
}

class PromisedVersionTest : public ConfiguredTest {
 public:
  PendingVersion reserve(bool promised) {
    return {.id = wait(&Store::reserve_version, std::string("k")).value(), .promised = promised};
  }
  Result<ObjectInfo> commit(PendingVersion& version, const std::string& etag) {
    TRY(const auto writer, wait(&Store::put, std::string("k")));
    return run(&Writer::commit, writer.get(), Writer::Commit{.etag = etag, .version = &version});
  }
};

TEST_F(PromisedVersionTest, AWriteMeanwhileCostsARetry) {
  set_versioning(Versioning::enabled);
  PendingVersion slow = reserve(true);
  loop.run_for(seconds(30));
  write("k", "quick");
  EXPECT_EQ(commit(slow, "slow").code(), Errc::busy);
  slow = reserve(true);
  const VersionId told = slow.id;
  loop.run_for(seconds(30));
  EXPECT_EQ(commit(slow, "slow").value().version, told);
  write("k", "last");
  EXPECT_EQ(versions(), (Lines{"k=last*", "k=slow", "k=quick"}));
}

TEST_F(PromisedVersionTest, WithoutAPromiseTheIdIsTheTimeOfTheCommit) {
  set_versioning(Versioning::enabled);
  PendingVersion quick = reserve(false);
  const VersionId made = commit(quick, "quick").value().version;
  EXPECT_EQ(quick.id, made);
  EXPECT_LE(made, static_cast<uint64_t>(world.wall.unix_ns()));
}

TEST_F(PromisedVersionTest, ItFailsRatherThanHideBehindALaterOne) {
  set_versioning(Versioning::enabled);
  PendingVersion first = reserve(true);
  loop.run_for(seconds(1));
  PendingVersion second = reserve(true);
  ASSERT_TRUE(commit(second, "second"));
  EXPECT_EQ(commit(first, "first").code(), Errc::busy);
  EXPECT_EQ(versions(), Lines{"k=second*"});
}

TEST_F(PromisedVersionTest, ItOutlastsTheSuspensionOfVersioning) {
  write("k", "null");
  set_versioning(Versioning::enabled);
  write("k", "1");
  PendingVersion slow = reserve(true);
  const VersionId told = slow.id;
  set_versioning(Versioning::suspended);
  EXPECT_EQ(commit(slow, "slow").value().version, told);
  EXPECT_EQ(versions(), (Lines{"k=slow*", "k=1", "k=null"}));
}

}  // namespace
}  // namespace cairn::object
