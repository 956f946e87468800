#include <gmock/gmock.h>

#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

class LaterWriteTest : public ReplicationTest {
 public:
  // The key "k" has two replicated versions.
  void SetUp() override {
    replicate();
    for (const char* body : {"one", "two"}) write("k", body);
    drain();
    two = wait(&Store::head, ObjectName("k")).value();
    loop.run_for(seconds(30));
  }
  void write_at_remote(remote::Headers headers = {}) {
    // The fake's ETags are no MD5, as is normal only for encrypted objects.
    headers.emplace(kEncryptionHeader, "AES256");
    ASSERT_TRUE(far.put("k", "new", {.headers = std::move(headers)}, server.now_unix_s()));
  }
  void write_in_another_cluster() {
    const int64_t now_unix_ns = world.wall.unix_ns();
    ObjectInfo theirs = two;
    theirs.modified_unix_ns = now_unix_ns;
    theirs.version = theirs.sequence = static_cast<uint64_t>(now_unix_ns);
    write_at_remote({{"x-amz-meta-cairn-origin", VersionOrigin::of(theirs, false).to_header()}});
  }
  // So that the next change of "k" waits, without an attempt.
  void begin_outage() {
    server.options().reachable = false;
    write("z", "x");
    loop.run_for(seconds(3));
  }
  void expire_oldest() { far.objects["k"].erase(far.objects["k"].begin()); }
  void wait_for_expiry() {
    for (int i = 0; i < 100 && !contents("b").at(0).contains("marker"); ++i) loop.run_for(seconds(60));
    ASSERT_THAT(contents("b").at(0), ::testing::HasSubstr("marker"));
  }
  void expire_while_suspended(const std::function<void()>& before_expiry) {
    ASSERT_TRUE(ask(&Replication::allow, "b", ""));
    set_versioning(Versioning::suspended);
    write("k", "three");
    loop.run_for(seconds(3));
    before_expiry();
    loop.run_for(seconds(3));
    ASSERT_TRUE(erase("k", {.by_lifecycle = true}));
    loop.run_for(seconds(3));
    replicate({{.enabled = true, .delete_markers = true, .existing_objects = true}});
  }
  void resync() {
    ASSERT_TRUE(ask(&Replication::resync, "b"));
    loop.run_for(seconds(5));
  }
  void expect_failure_until_pulled() {
    loop.run_for(seconds(5));
    EXPECT_THAT(status().last_error, ::testing::HasSubstr("later write"));
    EXPECT_EQ(arrived("k").back(), "new");
    EXPECT_EQ(pull("b").failed, 0U);
    ASSERT_TRUE(ask(&Replication::retry, "b"));
    loop.run_for(seconds(60));
    EXPECT_EQ(status().failed, 0U);
    EXPECT_EQ(arrived("k").back(), "new");
    EXPECT_EQ(pull("c").failed, 0U);
    EXPECT_EQ(contents("c").at(0), contents("b").at(0));
  }

  static Task<void> overwrite(LaterWriteTest* test, std::string key) {
    EXPECT_TRUE(co_await put(&test->world, test->store.get(), "b", std::move(key), "mine", {}));
  }

  ObjectInfo two;
};

TEST_F(LaterWriteTest, AnExpiredCopyWaitsForAPullOfAClientsWrite) {
  write_at_remote();
  expire_oldest();
  resync();
  resync();
  expect_failure_until_pulled();
}

TEST_F(LaterWriteTest, AnExpiredCopyWaitsForAPullOfAnEditInPlace) {
  write_at_remote(far.find("k")->headers);
  expire_oldest();
  resync();
  expect_failure_until_pulled();
}

TEST_F(LaterWriteTest, AnExpiredCopyWaitsForAPullOfAnotherClustersVersion) {
  write_in_another_cluster();
  expire_oldest();
  resync();
  expect_failure_until_pulled();
}

TEST_F(LaterWriteTest, AnEditWaitsForAPullOfAClientsWrite) {
  write_at_remote();
  edit("k", [](Attributes& attributes) { attributes.owner = "alice"; });
  expect_failure_until_pulled();
}

TEST_F(LaterWriteTest, ANewDateDoesNotMakeAVersionTheLaterOne) {
  write_at_remote();
  loop.run_for(seconds(3));
  const auto post = [&](ObjectInfo& info) {
    info.modified_unix_ns = world.wall.unix_ns();
    return Result<void>();
  };
  ASSERT_TRUE(wait(&Store::update_object, ObjectName("k"), ObjectEdit{post}));
  expect_failure_until_pulled();
}

TEST_F(LaterWriteTest, ABacklogWaitsForAPullOfAnotherClustersVersion) {
  begin_outage();
  write("k", "three");
  loop.run_for(seconds(10));
  write_in_another_cluster();
  server.options().reachable = true;
  drain();
  expect_failure_until_pulled();
}

TEST_F(LaterWriteTest, ADelayedDeleteMarkerSparesAnotherClustersVersion) {
  begin_outage();
  ASSERT_TRUE(erase("k"));
  loop.run_for(seconds(10));
  write_in_another_cluster();
  server.options().reachable = true;
  drain();
  EXPECT_EQ(arrived("k").back(), "new");
}

TEST_F(LaterWriteTest, AnExpiryHereDoesNotSupersedeAWriteAtTheRemote) {
  begin_outage();
  write("k", "three", {.delete_at_unix_s = world.wall.unix_ns() / seconds(1).ns + 20});
  loop.run_for(seconds(10));
  write_at_remote();
  wait_for_expiry();
  server.options().reachable = true;
  drain();
  expect_failure_until_pulled();
  EXPECT_EQ(read("k").value_or(""), "new");
}

TEST_F(LaterWriteTest, ABacklogWaitsForAPullOfAWriteThatWasDeletedThere) {
  begin_outage();
  write("k", "three");
  loop.run_for(seconds(10));
  write_at_remote();
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  server.options().reachable = true;
  drain();
  EXPECT_EQ(status().failed, 1U);
  EXPECT_EQ(arrived("k").back(), "marker");
}

TEST_F(LaterWriteTest, AnEditInPlaceIsRecognizedAfterItsFirstCopyHasExpired) {
  write_at_remote(far.find("k")->headers);
  for (int i = 0; i < 2; ++i) expire_oldest();
  resync();
  EXPECT_THAT(status().last_error, ::testing::HasSubstr("later write"));
  EXPECT_EQ(arrived("k"), Lines{"new"});
}

TEST_F(LaterWriteTest, AnEditInPlaceOfADeletedVersionIsRecognizedBelowManyVersions) {
  begin_outage();
  write("k", "three");
  ASSERT_TRUE(wait(&Store::remove, ObjectName("k", two.version), WriteConditions{}));
  loop.run_for(seconds(10));
  for (int i = 0; i < 20; ++i) write_at_remote(far.find("k")->headers);
  server.options().reachable = true;
  drain();
  EXPECT_THAT(status().last_error, ::testing::HasSubstr("later write"));
  EXPECT_EQ(arrived("k").back(), "new");
}

TEST_F(LaterWriteTest, AResyncLiftsNoVersionAboveAnEditOfAnOlderOne) {
  write_at_remote(far.objects["k"].front().headers);
  resync();
  EXPECT_THAT(status().last_error, ::testing::HasSubstr("later write"));
  EXPECT_EQ(arrived("k").back(), "new");
}

TEST_F(LaterWriteTest, AnExpiryWithoutRulesDoesNotSupersedeAWriteAtTheRemote) {
  write("k", "three", {.delete_at_unix_s = world.wall.unix_ns() / seconds(1).ns + 20});
  drain();
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  loop.run_for(seconds(3));
  write_at_remote();
  wait_for_expiry();
  EXPECT_EQ(pull("b").failed, 0U);
  EXPECT_EQ(read("k").value_or(""), "new");
}

TEST_F(LaterWriteTest, AnExpiryOfAVersionThatWasNeverSentDoesNotSupersedeAWriteAtTheRemote) {
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  write("k", "three", {.delete_at_unix_s = world.wall.unix_ns() / seconds(1).ns + 20});
  loop.run_for(seconds(3));
  write_at_remote();
  wait_for_expiry();
  replicate({{.enabled = true, .delete_markers = true, .existing_objects = true}});
  expect_failure_until_pulled();
  EXPECT_EQ(read("k").value_or(""), "new");
}

TEST_F(LaterWriteTest, APullLeavesAnExpiredWriteExpired) {
  write_at_remote();
  EXPECT_EQ(pull("b").failed, 0U);
  ASSERT_TRUE(erase("k", {.by_lifecycle = true}));
  EXPECT_EQ(pull("b").failed, 0U);
  EXPECT_EQ(read("k").code(), Errc::not_found);
}

TEST_F(LaterWriteTest, APullLiftsAnOwnVersionAboveTheExpiryOfAnOlderOne) {
  ASSERT_TRUE(wait(&Store::remove, ObjectName("k", two.version), WriteConditions{}));
  ASSERT_TRUE(erase("k", {.by_lifecycle = true}));
  EXPECT_EQ(pull("b").failed, 0U);
  EXPECT_EQ(read("k").value_or(""), "two");
}

TEST_F(LaterWriteTest, AScanSendsAnExpiryThatHasReplacedItsVersion) {
  expire_while_suspended([] {});
  drain();
  EXPECT_EQ(arrived("k").back(), "marker");
}

TEST_F(LaterWriteTest, AnExpiryThatHasReplacedItsVersionSparesALaterWrite) {
  expire_while_suspended([this] {
    write_at_remote();
    expire_oldest();
  });
  expect_failure_until_pulled();
}

TEST_F(LaterWriteTest, APullSparesAWriteThatReplacesTheMarkerOfAnExpiry) {
  constexpr size_t kKeys = 200;
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  fill(kKeys);
  set_versioning(Versioning::suspended);
  loop.run_for(seconds(3));
  const remote::PutOptions encrypted{.headers = {{std::string(kEncryptionHeader), "AES256"}}};
  for (size_t i = 0; i < kKeys; ++i) ASSERT_TRUE(far.put(key_of(i), "new", encrypted, server.now_unix_s()));
  loop.run_for(seconds(3));
  for (size_t i = 0; i < kKeys; ++i) ASSERT_TRUE(erase(key_of(i), {.by_lifecycle = true}));
  // Each key is written at another of the pull's scans of it.
  Scope writers(loop);
  std::vector<size_t> scans(kKeys);
  world.client.set_scan_hook([&](const kv::ScanOptions& options, const kv::ScanResult& /*result*/) {
    for (size_t i = 0; i < kKeys; ++i) {
      if (options.begin.contains(key_of(i)) && scans[i]++ == i % 4) writers.spawn(&overwrite, this, key_of(i));
    }
  });
  EXPECT_EQ(pull("b").failed, 0U);
  world.client.set_scan_hook({});
  for (size_t i = 0; i < kKeys; ++i) EXPECT_EQ(read(key_of(i)).value_or(""), scans[i] > i % 4 ? "mine" : "new") << i;
}

TEST_F(LaterWriteTest, AnExpiryInAnotherBucketHidesNoLaterVersionOfThisCluster) {
  const auto both = far.objects["k"];
  far.objects["k"].pop_back();
  EXPECT_EQ(pull("c").versions, 1U);
  const WriteConditions expiry{.by_lifecycle = true};
  ASSERT_TRUE(run(&Store::remove, store.get(), std::string("c"), ObjectName("k"), expiry, CallContext{}));
  far.objects["k"] = both;
  EXPECT_EQ(pull("c").versions, 2U);
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(LaterWriteTest, AWriteCountsBelowManyDeleteMarkers) {
  write_at_remote();
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  edit("k", [](Attributes& attributes) { attributes.owner = "alice"; });
  drain();
  EXPECT_THAT(status().last_error, ::testing::HasSubstr("later write"));
}

TEST_F(ReplicationTest, ANewDateDoesNotMakeAnObjectFromBeforeVersioningTheLaterOne) {
  write("k", "old");
  replicate();
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  loop.run_for(seconds(30));
  ASSERT_TRUE(far.put("k", "new", {}, server.now_unix_s()));
  loop.run_for(seconds(3));
  const auto post = [&](ObjectInfo& info) {
    info.modified_unix_ns = world.wall.unix_ns();
    return Result<void>();
  };
  ASSERT_TRUE(wait(&Store::update_object, ObjectName("k"), ObjectEdit{post}));
  drain();
  EXPECT_EQ(state_of("k"), State::failed);
  EXPECT_EQ(arrived("k"), (Lines{"old", "new"}));
}

TEST_F(LaterWriteTest, AWriteInTheSecondOfAPulledOneThatHasExpiredIsNeitherHiddenNorSkipped) {
  write_at_remote();
  const int64_t second = far.find("k")->modified_unix_s;
  pull("b");
  ASSERT_TRUE(far.put("k", "end", {.headers = {{std::string(kEncryptionHeader), "AES256"}}}, second));
  while (far.objects["k"].size() > 1) expire_oldest();
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_EQ(far.objects["k"].size(), 1U);
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(pull("b").failed, 0U);
    EXPECT_EQ(read("k").value(), "end");
    EXPECT_EQ(run(&Store::list_versions, store.get(), std::string("b"), ListQuery{}, CallContext{})->objects.size(),
              4U);
  }
}

TEST_F(LaterWriteTest, AnExpiredWriteLeavesItsTagsOffAnEqualOneOfTheSameSecond) {
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(far.put("k", "abc", {}, server.now_unix_s()));
    far.find("k")->etag = "\"900150983cd24fb0d6963f7d28e17f72\"";
  }
  pull("b");
  while (far.objects["k"].size() > 1) expire_oldest();
  const VersionId older = wait(&Store::head, ObjectName("k")).value().version - 1;
  const auto tag = [](ObjectInfo& info) {
    info.attributes.tags["old"] = "yes";
    return Result<void>();
  };
  ASSERT_TRUE(wait(&Store::update_object, ObjectName("k", older), ObjectEdit{tag}));
  drain();
  pull("c");
  const auto current = run(&Store::head, store.get(), std::string("c"), ObjectName("k"), CallContext{});
  EXPECT_TRUE(current.value().attributes.tags.empty());
}

TEST_F(LaterWriteTest, WritesOfOneSecondKeepTheirIdentityWhenTheFirstHasExpired) {
  const auto write_tagged = [&](const char* body, const char* tag) {
    const remote::PutOptions options{.headers = {{std::string(kEncryptionHeader), "AES256"}}, .tags = {{tag, "1"}}};
    ASSERT_TRUE(far.put("k", body, options, server.now_unix_s()));
  };
  write_tagged("aaa", "a");
  write_tagged("bbb", "b");
  write_tagged("bbb", "c");
  pull("b");
  while (far.objects["k"].size() > 2) expire_oldest();
  edit({"k", wait(&Store::head, ObjectName("k")).value().version - 1}, [](Attributes& old) { old.tags["old"] = "1"; });
  drain();
  EXPECT_EQ(far.objects["k"].front().tags, (remote::Tags{{"b", "1"}, {"old", "1"}}));
  EXPECT_EQ(far.objects["k"].back().tags, (remote::Tags{{"c", "1"}}));
  const Lines before = contents("b");
  const PullProgress repeated = pull("b");
  EXPECT_EQ(repeated.failed + repeated.ambiguous, 0U) << repeated.first_failure;
  EXPECT_EQ(contents("b"), before);
}

TEST_F(LaterWriteTest, AnEditedWriteKeepsItsPlaceAmongThoseOfItsSecond) {
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(far.put("k", "abc", {}, server.now_unix_s()));
    far.find("k")->etag = "\"900150983cd24fb0d6963f7d28e17f72\"";
  }
  pull("b");
  edit("k", [](Attributes& attributes) { attributes.content_type = "text/new"; });
  drain();
  far.find("k")->etag = "\"900150983cd24fb0d6963f7d28e17f72\"";
  pull("c");
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(LaterWriteTest, APullAddsEachLaterWriteOfTheSameSecond) {
  write_at_remote();
  const int64_t second = far.find("k")->modified_unix_s;
  pull("c");
  for (const char* body : {"two", "end"})
    ASSERT_TRUE(far.put("k", body, {.headers = {{std::string(kEncryptionHeader), "AES256"}}}, second));
  while (far.objects["k"].size() > 2) expire_oldest();
  ASSERT_TRUE(far.remove("k", {}, second));
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(pull("c").ambiguous, 0U);
    const ListResult all =
        run(&Store::list_versions, store.get(), std::string("c"), ListQuery{}, CallContext{}).value();
    ASSERT_EQ(all.objects.size(), 6U);
    EXPECT_TRUE(all.objects.front().delete_marker);
  }
}

TEST_F(LaterWriteTest, ADeletionRanksAboveAWriteInTheSecondOfAReplicaThatHasExpired) {
  loop.run_for(milliseconds(1300 - world.wall.unix_ns() / 1'000'000 % 1000));
  write("k", "three");
  drain();
  const int64_t second = wait(&Store::head, ObjectName("k")).value().modified_unix_ns / seconds(1).ns;
  ASSERT_TRUE(far.put("k", "new", {.headers = {{std::string(kEncryptionHeader), "AES256"}}}, second));
  pull("b");
  while (far.objects["k"].size() > 1) expire_oldest();
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  EXPECT_EQ(pull("b").ambiguous, 0U);
  EXPECT_EQ(read("k").code(), Errc::not_found);
}

TEST_F(LaterWriteTest, APullFailsAReplicaWhoseIdAClientsWriteHasTaken) {
  write_at_remote();
  pull("c");
  ObjectInfo other = run(&Store::head, store.get(), std::string("c"), ObjectName("k"), CallContext{}).value();
  other.etag = "900150983cd24fb0d6963f7d28e17f72";
  far.objects.erase("k");
  write_at_remote({{"x-amz-meta-cairn-origin", VersionOrigin::of(other, false).to_header()}});
  far.find("k")->etag = other.etag;
  EXPECT_THAT(pull("c").first_failure, ::testing::HasSubstr("another version under its id"));
}

TEST_F(LaterWriteTest, AnAuditTakesNoOtherWriteOfThatSecondForALostOne) {
  write_at_remote();
  ASSERT_TRUE(far.put("k", "end", {.headers = {{std::string(kEncryptionHeader), "AES256"}}}, server.now_unix_s()));
  pull("b");
  loop.run_for(seconds(450));
  EXPECT_EQ(status().last_error, "");
  far.objects["k"].pop_back();
  loop.run_for(seconds(450));
  EXPECT_THAT(status().last_error, ::testing::HasSubstr("resync"));
}

TEST_F(LaterWriteTest, ARepeatedPullSendsAPulledDeletionThatAnUploadHasHidden) {
  const remote::FakeVersion copy = *far.find("k");
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  pull("b");
  ASSERT_TRUE(far.put("k", copy.body, {.headers = copy.headers}, server.now_unix_s()));
  far.find("k")->etag = copy.etag;
  pull("b");
  drain();
  EXPECT_EQ(arrived("k").back(), "marker");
}

TEST_F(LaterWriteTest, APullDuringABacklogLeavesBothSitesWithTheSameDeletions) {
  constexpr size_t kKeys = 200;
  fill(kKeys);
  drain();
  loop.run_for(seconds(30));
  begin_outage();
  for (size_t i = 0; i < kKeys; ++i) {
    edit(key_of(i), [](Attributes& attributes) { attributes.tags["a"] = "b"; });
    ASSERT_TRUE(far.remove(key_of(i), {}, server.now_unix_s()));
  }
  server.options().latency_max = milliseconds(20);
  server.options().reachable = true;
  for (const uint64_t all = status().pending; status().pending == all;) loop.run_for(milliseconds(10));
  EXPECT_EQ(pull("b").failed, 0U);
  drain();
  size_t deleted = 0;
  for (size_t i = 0; i < kKeys; ++i) {
    const bool is_deleted = read(key_of(i)).code() == Errc::not_found;
    EXPECT_EQ(arrived(key_of(i)).back() == "marker", is_deleted) << i;
    deleted += is_deleted ? 1 : 0;
  }
  EXPECT_GT(deleted, 0U);
}

TEST_F(LaterWriteTest, ADelayedVersionLeavesAPulledWriteCurrent) {
  server.set_fault_hook([](Operation operation, const std::string& key) {
    return operation == Operation::put && key == "k" ? Fault::refuse : Fault::none;
  });
  write("k", "three");
  write("k", "four");
  loop.run_for(seconds(10));
  write_at_remote();
  EXPECT_EQ(pull("b").failed, 0U);
  server.set_fault_hook({});
  drain();
  EXPECT_EQ(arrived("k").back(), "new");
}

TEST_F(LaterWriteTest, APullReportsADeletionWhoseVersionsHaveExpired) {
  pull("c");
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  while (far.objects["k"].size() > 1) expire_oldest();
  for (const char* bucket : {"b", "c"}) EXPECT_EQ(pull(bucket).first_ambiguous, "k") << bucket;
}

}  // namespace
}  // namespace cairn::object
