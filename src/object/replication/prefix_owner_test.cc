#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

// "b" has sent "folder/k" to far/b/ without an owner record, as earlier releases did.
class PrefixOwnerTest : public ReplicationTest {
 public:
  PrefixOwnerTest() {
    move_remote("far/b");
    replicate();
    write("folder/k", "");
    drain();
    const VersionId version = wait(&Store::head, ObjectName("folder/k"))->version;
    EXPECT_TRUE(wait(&Store::remove, ObjectName("folder/k", version), WriteConditions{}));
    EXPECT_TRUE(ask(&Replication::allow, "b", ""));
    EXPECT_EQ(far.objects.erase("b/cairn-replication/owner"), 1U);
    EXPECT_TRUE(run(&Store::create_bucket, store.get(), "c", std::string(), CallContext{}));
  }
  void move_remote(const std::string& path) {
    remote::Remote moved = run(&remote::Registry::get, &registry, "far", client::CallContext{}).value();
    moved.settings.url = remote::FakeServer::settings(path).url;
    ASSERT_TRUE(run(&remote::Registry::update, &registry, moved, client::CallContext{}));
  }
  std::string refusal(const std::string& remote = "far") {
    const Result<void> allowed = ask(&Replication::allow, "c", remote);
    return allowed ? "" : allowed.error().message();
  }

  remote::Registry registry{world.client};
};

TEST_F(PrefixOwnerTest, ReplicasAreFoundFromAboveAndBelow) {
  for (const char* path : {"far", "far/b", "far/b/folder"}) {
    move_remote(path);
    EXPECT_TRUE(refusal().contains("a restore would add them")) << path;
  }
  move_remote("far/c/cairn-backup");
  EXPECT_TRUE(refusal().contains("Cairn's own data"));
  move_remote("far/c");
  EXPECT_EQ(refusal(), "");
}

TEST_F(PrefixOwnerTest, ReplicasAreFoundBehindCairnsFolders) {
  for (int i = 0; i < 17'000; ++i) ASSERT_TRUE(far.put(fmt::format("b/cairn-replication/{}", i), "", {}, 1));
  EXPECT_TRUE(refusal().contains("a restore would add them"));
}

TEST_F(PrefixOwnerTest, TheOwnerOfALongerPrefixIsFound) {
  ASSERT_TRUE(far.put("outer/inner/cairn-replication/1", "", {}, 1));
  move_remote("far/outer");
  EXPECT_TRUE(refusal().contains("a restore would add them"));
}

TEST_F(PrefixOwnerTest, AReusedNameAdmitsNoPullOfAnotherBucket) {
  write("own", "");
  move_remote("far/unused");
  pull("b");
  move_remote("far/c");
  ASSERT_EQ(refusal(), "");
  EXPECT_EQ(ask(&Replication::start_pull, "b", "far", PullLimits()).code(), Errc::condition_failed);
}

TEST_F(ReplicationTest, AnEqualObjectFromBeforeVersioningOwnsNoPrefix) {
  write("keep", "");
  replicate({{.enabled = true, .existing_objects = true}});
  drain();
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), "c", std::string(), CallContext{}));
  const auto writer = run(&Store::put, store.get(), "c", "keep", CallContext{}).value();
  ASSERT_TRUE(run(&Writer::commit, writer.get(), Writer::Commit{.etag = etag_of("")}));
  EXPECT_FALSE(ask(&Replication::allow, "c", "far"));
  EXPECT_TRUE(ask(&Replication::allow, "b", "far"));
}

TEST_F(PrefixOwnerTest, TwoBucketsThatRaceDoNotShareARemote) {
  move_remote("far/empty");
  size_t allowed = 0;
  const auto allow = [](Replication* replication, std::string bucket, size_t* count) -> Task<void> {
    if (co_await replication->allow(std::move(bucket), "far", {})) ++*count;
  };
  Scope racers(loop);
  for (const char* bucket : {"b", "c"}) racers.spawn(allow, store->replication(), bucket, &allowed);
  loop.run_for(seconds(30));
  EXPECT_LE(allowed, 1U);
  size_t assigned = 0;
  for (const char* bucket : {"b", "c"}) assigned += ask(&Replication::status, bucket)->allowed_remote.empty() ? 0 : 1;
  EXPECT_EQ(assigned, allowed);
}

TEST_F(PrefixOwnerTest, ARemoteThatMovesDuringItsCheckIsRefused) {
  move_remote("far/empty");
  server.options().latency_max = seconds(2);
  std::optional<Result<void>> allowed;
  const auto allow = [](Replication* replication, std::optional<Result<void>>* out) -> Task<void> {
    *out = co_await replication->allow("c", "far", {});
  };
  Scope checking(loop);
  checking.spawn(allow, store->replication(), &allowed);
  const uint64_t calls = server.calls(Operation::get_bucket);
  for (int i = 0; i < 1000 && server.calls(Operation::get_bucket) == calls; ++i) loop.run_for(milliseconds(10));
  move_remote("far/b");
  loop.run_for(seconds(60));
  EXPECT_EQ(allowed.value_or(Result<void>()).code(), Errc::condition_failed);
  EXPECT_EQ(ask(&Replication::status, "c")->allowed_remote, "");
}

TEST_F(PrefixOwnerTest, ACancelledPullVouchesForNoNewUrl) {
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(far.put(fmt::format("b/{}", i), "abc", {}, server.now_unix_s()));
    far.find(fmt::format("b/{}", i))->etag = "900150983cd24fb0d6963f7d28e17f72";
  }
  // The downloads end after the cancellation, but before the step notices it.
  server.options().bytes_per_s = 6;
  server.counters() = {};
  ASSERT_TRUE(ask(&Replication::start_pull, "b", "far", PullLimits()));
  for (int i = 0; i < 200 && server.calls(Operation::get) == 0; ++i) loop.run_for(milliseconds(10));
  ASSERT_EQ(wait(&Store::head, ObjectName("0")).code(), Errc::not_found);
  ASSERT_TRUE(ask(&Replication::cancel_pull, "b"));
  move_remote("far/new");
  replicate({{.enabled = true, .existing_objects = true}});
  loop.run_for(seconds(30));
  server.options().bytes_per_s = 0;
  drain();
  for (int i = 0; i < 10; ++i) EXPECT_EQ(arrived(fmt::format("new/{}", i)), Lines{"abc"});
}

TEST_F(PrefixOwnerTest, APullCountsOnlyForTheUrlThatItRead) {
  move_remote("far/unused");
  pull("c");
  move_remote("far/b");
  EXPECT_TRUE(refusal().contains("a restore would add them"));
  EXPECT_EQ(pull("c").versions, 1U);
  EXPECT_EQ(refusal(), "");
}

TEST_F(PrefixOwnerTest, AnotherHostMayBeTheSameServer) {
  move_remote("far/empty");
  ASSERT_TRUE(ask(&Replication::allow, "b", "far"));
  remote::Remote alias{Id128{{2}}, remote::FakeServer::settings("alias")};
  alias.settings.url = "http://alias.invalid/far/empty";
  ASSERT_TRUE(run(&remote::Registry::create, &registry, alias, client::CallContext{}));
  EXPECT_TRUE(refusal("alias").contains("is assigned to bucket 'b'"));
}

TEST_F(ReplicationTest, AnEmptyPrefixHasOneOwnerUntilAPullTakesItOver) {
  replicate();
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), "c", std::string(), CallContext{}));
  EXPECT_EQ(ask(&Replication::allow, "c", "far").code(), Errc::condition_failed);
  pull("c");
  ASSERT_TRUE(ask(&Replication::configure, "c", Replication::Rules{"far", "", {{.enabled = true}}, true}));
  ASSERT_TRUE(ask(&Replication::allow, "c", ""));
  EXPECT_EQ(ask(&Replication::allow, "b", "far").code(), Errc::condition_failed);
}

TEST_F(PrefixOwnerTest, APrefixWithinAnOwnedOneIsRefused) {
  ASSERT_TRUE(far.put("theirs/cairn-replication/owner", "1 other", {}, 1));
  move_remote("far/theirs/deep/inner");
  EXPECT_TRUE(refusal().contains("lies within '/theirs/'"));
}

TEST_F(ReplicationTest, AFormerOwnerStopsSendingAndSaysSo) {
  replicate();
  ASSERT_TRUE(far.put("cairn-replication/owner", "1 other", {}, server.now_unix_s()));
  loop.run_for(seconds(480));
  EXPECT_TRUE(std::ranges::any_of(alarms.list(), [](const Alarm& alarm) {
    return alarm.unhealthy && alarm.what.contains("belongs to another bucket");
  }));
  write("k", "abc");
  loop.run_for(seconds(30));
  EXPECT_TRUE(arrived("k").empty());
  EXPECT_TRUE(status().last_error.contains("belongs to another bucket"));
}

TEST_F(ReplicationTest, NothingIsSentWithoutTheOwnerRecord) {
  replicate();
  ASSERT_EQ(far.objects.erase("cairn-replication/owner"), 1U);
  server.set_fault_hook([](Operation operation, const std::string& key) {
    return operation == Operation::put && key.ends_with("/owner") ? Fault::refuse : Fault::none;
  });
  write("k", "abc");
  loop.run_for(seconds(30));
  EXPECT_TRUE(arrived("k").empty());
  server.set_fault_hook({});
  drain();
  EXPECT_EQ(arrived("k"), Lines{"abc"});
}

TEST_F(ReplicationTest, TheAuditWritesAMissingOwnerRecord) {
  replicate();
  ASSERT_EQ(far.objects.erase("cairn-replication/owner"), 1U);
  loop.run_for(seconds(230));
  EXPECT_EQ(arrived("cairn-replication/owner").size(), 1U);
}

}  // namespace
}  // namespace cairn::object
