#include "object/master_keys.h"
#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

// Ten versions of one key, which take two seconds each.
class BacklogTest : public ReplicationTest {
 public:
  void begin_backlog() {
    set_versioning(Versioning::enabled);
    for (int i = 0; i < 10; ++i) write("k", std::string(200, 'x'));
    server.options().bytes_per_s = 100;
    replicate({{.enabled = true, .existing_objects = true}});
    for (int i = 0; i < 100 && arrived("k").empty(); ++i) loop.run_for(milliseconds(100));
    ASSERT_EQ(arrived("k").size(), 1U);
  }
  void finish_backlog() {
    loop.run_for(seconds(2));
    server.options().bytes_per_s = 0;
    drain();
  }
};

// A pull of one object, which takes 200 seconds.
class SlowPullTest : public ReplicationTest {
 public:
  void begin_pull() {
    const std::string body(2000, 'x');
    ASSERT_TRUE(far.put("k", body, {}, server.now_unix_s()));
    far.find("k")->etag = etag_of(body);
    server.options().bytes_per_s = 10;
    ASSERT_TRUE(ask(&Replication::start_pull, "b", "far", PullLimits()));
    loop.run_for(seconds(100));
    ASSERT_FALSE(status().pull.value().finished);
    // It applies only to new requests.
    server.options().bytes_per_s = 0;
  }
};

TEST_F(SlowPullTest, EndsWhenItIsCancelled) {
  begin_pull();
  ASSERT_TRUE(ask(&Replication::cancel_pull, "b"));
  loop.run_for(seconds(300));
  EXPECT_EQ(contents("b"), Lines());
  EXPECT_EQ(pull("b").versions, 1U);
}

TEST_F(ReplicationTest, ACancelledPullLeavesNoParts) {
  const auto uploads = [&] {
    return run(&Store::list_uploads, store.get(), "c", ObjectStore::UploadQuery{}, CallContext{})
        .value()
        .uploads.size();
  };
  replicate();
  const std::string upload = wait(&Store::create_upload, "k", ObjectStore::UploadOptions{}).value();
  const auto part = wait(&Store::put_part, "k", upload, 1U).value();
  ASSERT_TRUE(run(&write_all, &world.pool, part.get(), pattern(3 << 20, 2), size_t{1} << 20));
  ASSERT_TRUE(run(&Writer::commit, part.get(), Writer::Commit{.etag = "e"}));
  ASSERT_TRUE(wait(&Store::complete_upload, "k", upload,
                   ObjectStore::Completion{.parts = {{.number = 1, .etag = "e"}}, .etag = "e-1"}));
  drain();
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), "c", std::string(), CallContext{}));
  server.options().bytes_per_s = 100'000;
  ASSERT_TRUE(ask(&Replication::start_pull, "c", "far", PullLimits()));
  loop.run_for(seconds(15));
  ASSERT_EQ(uploads(), 1U);
  ASSERT_TRUE(ask(&Replication::cancel_pull, "c"));
  loop.run_for(seconds(3));
  EXPECT_EQ(uploads(), 0U);
}

TEST_F(ReplicationTest, APullRenewsAMarkerThatExpiresBeforeItsObjectArrives) {
  replicate();
  write("k", std::string(2000, 'x'));
  write("k", "y");
  hide("k");
  drain();
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), "c", std::string(), CallContext{}));
  server.options().bytes_per_s = 100;
  ASSERT_TRUE(ask(&Replication::start_pull, "c", "far", PullLimits()));
  loop.run_for(seconds(10));
  const auto versions = [&] {
    return run(&Store::list_versions, store.get(), "c", ListQuery{}, CallContext{}).value().objects;
  };
  ASSERT_EQ(versions().size(), 2U);
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(run(&Store::remove, store.get(), "c", ObjectName("k", versions().back().version),
                    WriteConditions{.by_lifecycle = true}, CallContext{}));
  }
  loop.run_for(seconds(20));
  ASSERT_EQ(versions().size(), 2U);
  EXPECT_TRUE(versions().front().delete_marker);
}

TEST_F(SlowPullTest, DoesNotDelayTheNextOne) {
  begin_pull();
  ASSERT_TRUE(ask(&Replication::cancel_pull, "b"));
  EXPECT_EQ(pull("b").versions, 1U);
}

TEST_F(SlowPullTest, ContinuesWithTheRemotesNewSettings) {
  begin_pull();
  remote::Registry registry(world.client);
  remote::Remote changed = run(&remote::Registry::get, &registry, "far", client::CallContext{}).value();
  changed.settings.rate_limit_bytes_per_s = 1 << 30;
  ASSERT_TRUE(run(&remote::Registry::update, &registry, changed, client::CallContext{}));
  loop.run_for(seconds(4));
  const PullProgress progress = status().pull.value();
  EXPECT_TRUE(progress.finished) << progress.obstacle;
  EXPECT_EQ(progress.versions, 1U);
  EXPECT_EQ(progress.failed, 0U);
}

TEST_F(BacklogTest, EndsWithTheRules) {
  begin_backlog();
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  finish_backlog();
  EXPECT_LE(arrived("k").size(), 2U);
}

TEST_F(BacklogTest, CarriesTheLocksOfABucketThatGetsObjectLock) {
  begin_backlog();
  enable_object_lock();
  edit("k", [](Attributes& attributes) { attributes.legal_hold = true; });
  finish_backlog();
  EXPECT_EQ(pull("c").first_failure, "");
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, AScanIsUnfinishedWhileAnOldVersionWaitsWithAnEdit) {
  replicate();
  write("k", "x");
  drain();
  far.lose("k");
  server.set_fault_hook([](Operation operation, const std::string&) {
    return operation == Operation::put ? Fault::refuse : Fault::none;
  });
  edit("k", [](Attributes& attributes) { attributes.owner = "bob"; });
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  loop.run_for(seconds(30));
  EXPECT_TRUE(status().scanning);
}

TEST_F(ReplicationTest, ABacklogThatIsNotReadToItsEndMayHideAScan) {
  replicate();
  drain();
  server.options().reachable = false;
  for (int i = 0; i < 12'000; ++i) write(fmt::format("{}/../k", i), "");
  EXPECT_TRUE(status().truncated);
  EXPECT_TRUE(status().scanning);
  loop.run_for(seconds(20));
  EXPECT_EQ(std::ranges::count(alarms.list(), "replication_delayed", &Alarm::code), 1);
  // Such keys all fail, which must end a wait.
  server.options().reachable = true;
  loop.run_for(seconds(120));
  EXPECT_TRUE(status().truncated);
  EXPECT_FALSE(status().scanning);
}

TEST_F(ReplicationTest, ASlowResyncAsksForEachVersionOnlyAFewTimes) {
  constexpr uint64_t kVersions = 40;
  replicate();
  for (uint64_t i = 0; i < kVersions; ++i) write("k", "x");
  drain();
  loop.run_for(seconds(60));
  server.options().latency_max = milliseconds(100);
  const uint64_t before = server.calls(Operation::head);
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_LE(server.calls(Operation::head) - before, 5 * kVersions);
  EXPECT_EQ(arrived("k").size(), kVersions);
}

TEST_F(ReplicationTest, ASlowRemoteLeavesBuffersForAnother) {
  remote::FakeBucket& near = server.create_bucket("near");
  near.enable_lock();
  remote::Registry registry(world.client);
  ASSERT_TRUE(run(&remote::Registry::create, &registry,
                  remote::Remote{Id128{{2}}, remote::FakeServer::settings("near")}, client::CallContext{}));
  ASSERT_TRUE(near.put("small", "x", {}, server.now_unix_s()));
  replicate();
  server.options().bytes_per_s = 1000;
  for (const char* key : {"a", "b", "c"}) write(key, std::string(64 << 10, 'x'));
  loop.run_for(seconds(5));
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), "c", std::string(), CallContext{}));
  ASSERT_TRUE(ask(&Replication::start_pull, "c", "near", PullLimits()));
  loop.run_for(seconds(10));
  EXPECT_TRUE(ask(&Replication::pull_of, "c").value().value().finished);
  EXPECT_EQ(status().pending, 3U);
}

TEST_F(ReplicationTest, APullRepairsAVersionWhoseKeyWasReplaced) {
  MasterKeys& keys = store->directory().master_keys();
  ASSERT_TRUE(run(&MasterKeys::create, &keys, "named", CallContext{}));
  ASSERT_TRUE(configure([](BucketConfig& config) { config.encryption = {EncryptionMode::named_key, "named"}; }));
  replicate({{.enabled = true, .named_key_objects = true}});
  write("k", "secret");
  drain();
  const Lines before = contents("b");
  ASSERT_TRUE(run(&MasterKeys::remove, &keys, "named", CallContext{}));
  EXPECT_TRUE(pull("b").first_failure.contains("cairn kms create named"));
  ASSERT_TRUE(run(&MasterKeys::create, &keys, "named", CallContext{}));
  EXPECT_EQ(pull("b").first_failure, "");
  EXPECT_EQ(contents("b"), before);
}

TEST_F(ReplicationTest, ATagThatIsSetLaterSelectsTheVersion) {
  replicate({{.enabled = true, .tags = {{"keep", "yes"}}}});
  write("k", "abc");
  edit(ObjectName("k"), [](Attributes& attributes) { attributes.tags = {{"keep", "yes"}}; });
  drain();
  EXPECT_EQ(arrived("k"), Lines{"abc"});
}

TEST_F(ReplicationTest, AnUnreachableRemoteIsUnhealthyWithoutWrites) {
  replicate();
  write("k", "abc");
  drain();
  server.options().reachable = false;
  loop.run_for(seconds(480));
  EXPECT_TRUE(std::ranges::any_of(
      alarms.list(), [](const Alarm& alarm) { return alarm.code == "replication_unchecked" && alarm.unhealthy; }));
}

TEST_F(ReplicationTest, AResyncDoesNotListAKeyForEachDeleteMarker) {
  constexpr uint64_t kCycles = 40;
  replicate();
  for (uint64_t i = 0; i < kCycles; ++i) {
    write("lock", "held");
    ASSERT_TRUE(erase("lock"));
  }
  drain();
  server.counters() = {};
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  // The whole key takes two pages, and its last arrivals one.
  EXPECT_LT(server.calls(Operation::list), 2 * kCycles);
}

TEST_F(ReplicationTest, ALinkTakesNoLock) {
  set_versioning(Versioning::enabled);
  const auto enable = [](BucketInfo& /*info*/, BucketConfig& config) {
    config.object_lock = true;
    return Result<void>();
  };
  ASSERT_TRUE(run(&Store::update_bucket, store.get(), "b", enable, CallContext{}));
  for (const Link::Kind kind : {Link::Kind::symlink, Link::Kind::static_segments, Link::Kind::dynamic_segments}) {
    const auto commit = [&](bool held) {
      const auto writer = run(&Store::put, store.get(), "b", "k", CallContext{}).value();
      const Attributes attributes{.legal_hold = held, .link = {.kind = kind, .target = "c/o"}};
      return run(&Writer::commit, writer.get(), Writer::Commit{.etag = etag_of(""), .attributes = attributes});
    };
    EXPECT_EQ(commit(true).code(), Errc::invalid_argument);
    ASSERT_TRUE(commit(false));
    const auto hold = [](ObjectInfo& info) {
      info.attributes.legal_hold = true;
      return Result<void>();
    };
    EXPECT_EQ(wait(&Store::update_object, ObjectName("k"), ObjectEdit{hold}).code(), Errc::invalid_argument);
  }
}

}  // namespace
}  // namespace cairn::object
