// Pulls up to a date, as `restore --all` makes them with --before or --as-of.
#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

TEST_F(ReplicationTest, ForgedOriginsAndDatesDisplaceNothing) {
  replicate();
  write("k", "good");
  drain();
  const int64_t now = server.now_unix_s();
  const remote::FakeVersion good = *far.find("k");
  ASSERT_TRUE(far.put("k", "evil", {.headers = good.headers}, now));
  far.find("k")->etag = "rewritten-1";
  const VersionId first = wait(&Store::head, "k").value().version;
  EXPECT_EQ(pull("c").versions, 2U);
  pull("b");
  EXPECT_EQ(read("k").value(), "evil");
  EXPECT_EQ(read({"k", first}).value(), "good");
  EXPECT_EQ(contents("c"), contents("b"));
  VersionOrigin pinned = VersionOrigin::of(wait(&Store::head, "k").value(), false);
  pinned.version.sequence = INT64_MAX;
  ASSERT_TRUE(far.put("k", "evil", {.headers = {{"x-amz-meta-cairn-origin", pinned.to_header()}}}, now));
  far.find("k")->received_unix_s = now + 2;
  EXPECT_EQ(pull("d", {.as_of_unix_ns = seconds(now + 1).ns}).versions, 2U);
  write("k", "newer");
  drain();
  ASSERT_TRUE(far.remove("k", {}, now + 200'000));
  EXPECT_TRUE(pull("b").first_failure.contains("a day ahead"));
  EXPECT_EQ(read("k").value(), "newer");
}

TEST_F(ReplicationTest, APullStopsAtItsDates) {
  replicate();
  write("k", "good");
  drain();
  server.options().reachable = false;
  write("delayed", "x");
  loop.run_for(seconds(2));
  const Lines then = contents("b");
  const int64_t date = world.wall.unix_ns();
  loop.run_for(seconds(2));
  server.options().reachable = true;
  write("k", "encrypted");
  hide("delayed");
  drain();
  pull("c", {.before_unix_ns = date});
  EXPECT_EQ(contents("c"), then);
  EXPECT_EQ(pull("d", {.as_of_unix_ns = date}).versions, 1U);
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  const Replication::Rules rules{"far", "", {{.enabled = true}}, true};
  EXPECT_EQ(ask(&Replication::configure, "c", rules).code(), Errc::condition_failed);
  pull("c");
  EXPECT_TRUE(ask(&Replication::configure, "c", rules));
}

TEST_F(ReplicationTest, APullWithADateReportsALaterPostAndLeavesOutItsExpiry) {
  replicate();
  write("k", "x");
  loop.run_for(seconds(2));
  const int64_t date = world.wall.unix_ns();
  loop.run_for(seconds(2));
  const auto post = [&](ObjectInfo& info) {
    info.modified_unix_ns = world.wall.unix_ns();
    info.attributes.delete_at_unix_s = date / seconds(1).ns + 5;
    return Result<void>();
  };
  ASSERT_TRUE(wait(&Store::update_object, ObjectName("k"), ObjectEdit{post}));
  drain();
  EXPECT_EQ(pull("d", {.before_unix_ns = date}).failed, 0U);
  // Another Cairn keeps only the edited copy.
  far.objects["k"].erase(far.objects["k"].begin());
  const PullProgress pulled = pull("c", {.before_unix_ns = date});
  EXPECT_EQ(pulled.versions, 1U);
  EXPECT_TRUE(pulled.first_failure.contains("Swift POST")) << pulled.first_failure;
  EXPECT_TRUE(run(&Store::head, store.get(), std::string("c"), ObjectName("k"), CallContext{}));
}

TEST_F(ReplicationTest, APullWithADateHasAnEarlierPostThatArrivedLater) {
  replicate();
  write("k", "x");
  drain();
  server.options().reachable = false;
  const auto post = [&](ObjectInfo& info) {
    info.modified_unix_ns = world.wall.unix_ns();
    info.attributes.content_type = "text/posted";
    return Result<void>();
  };
  ASSERT_TRUE(wait(&Store::update_object, ObjectName("k"), ObjectEdit{post}));
  const int64_t date = world.wall.unix_ns();
  loop.run_for(seconds(2));
  server.options().reachable = true;
  drain();
  const PullProgress pulled = pull("c", {.before_unix_ns = date});
  EXPECT_EQ(pulled.failed, 0U);
  EXPECT_EQ(pulled.first_ambiguous, "k");
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, APullWithADateReportsPostsFromBothSidesThatArrivedAsOne) {
  write("unversioned", "x");
  replicate({{.enabled = true, .existing_objects = true}});
  write("k", "x");
  const auto post_expiry = [&](int64_t unix_s) {
    const auto post = [&](ObjectInfo& info) {
      info.modified_unix_ns = world.wall.unix_ns();
      info.attributes.delete_at_unix_s = unix_s;
      return Result<void>();
    };
    for (const char* key : {"k", "unversioned"})
      ASSERT_TRUE(wait(&Store::update_object, ObjectName(key), ObjectEdit{post}));
  };
  post_expiry(world.wall.unix_ns() / seconds(1).ns + 3600);
  drain();
  server.options().reachable = false;
  post_expiry(0);
  const int64_t date = world.wall.unix_ns();
  loop.run_for(seconds(2));
  post_expiry(0);
  server.options().reachable = true;
  drain();
  EXPECT_EQ(pull("c", {.before_unix_ns = date}).ambiguous, 2U);
  const auto pulled = run(&Store::head, store.get(), std::string("c"), ObjectName("k"), CallContext{});
  EXPECT_EQ(pulled.value().attributes.delete_at_unix_s, 0);
}

TEST_F(ReplicationTest, APullWithADateReportsALaterPostOnAClientsWriteAtAnotherCairn) {
  replicate();
  const int64_t written = world.wall.unix_ns();
  ASSERT_TRUE(far.put("k", "abc", {}, written / seconds(1).ns + 10));
  far.find("k")->etag = "\"900150983cd24fb0d6963f7d28e17f72\"";
  far.find("k")->id = format_version(written);
  loop.run_for(seconds(20));
  const int64_t date = written + seconds(5).ns;
  for (const PullProgress& pulled : {pull("c", {.before_unix_ns = date}), pull("d", {.as_of_unix_ns = date})}) {
    EXPECT_EQ(pulled.versions, 1U);
    EXPECT_TRUE(pulled.first_failure.contains("Swift POST")) << pulled.first_failure;
  }
}

TEST_F(ReplicationTest, AfterAPullWithADateOnlyAnEmptyRemoteIsAccepted) {
  replicate();
  write("k", "good");
  drain();
  const int64_t date = world.wall.unix_ns();
  loop.run_for(seconds(2));
  remote::Registry registry(world.client);
  uint8_t id = 2;
  for (const char* name : {"moved", "empty"}) {
    server.create_bucket(name).enable_lock();
    const remote::Remote remote{Id128{{id++}}, remote::FakeServer::settings(name)};
    ASSERT_TRUE(run(&remote::Registry::create, &registry, remote, client::CallContext{}));
  }
  const auto to = [](const char* remote) {
    return Replication::Rules{remote, "", {{.enabled = true, .existing_objects = true}}, true};
  };
  write("k", "bad");
  ASSERT_TRUE(ask(&Replication::configure, "b", to("moved")));
  drain();
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  loop.run_for(seconds(10));
  pull("restored", {.before_unix_ns = date});
  const Result<void> refused = ask(&Replication::configure, "restored", to("moved"));
  ASSERT_EQ(refused.code(), Errc::condition_failed);
  EXPECT_TRUE(refused.error().message().contains("belongs to another bucket")) << refused.error().message();
  ASSERT_TRUE(ask(&Replication::configure, "restored", to("empty")));
  loop.run_for(seconds(10));
  ASSERT_EQ(sent_keys(server.bucket("empty")), Lines{"k"});
  ASSERT_TRUE(ask(&Replication::allow, "restored", ""));
  EXPECT_TRUE(ask(&Replication::configure, "restored", to("empty")));
}

TEST_F(ReplicationTest, ACancelledPullKeepsItsDates) {
  const int64_t date = world.wall.unix_ns();
  server.options().reachable = false;
  ASSERT_TRUE(ask(&Replication::start_pull, "b", "far", PullLimits{.before_unix_ns = date}));
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(ask(&Replication::cancel_pull, "b"));
  server.options().reachable = true;
  EXPECT_FALSE(status().pull);
  const Replication::Rules rules{"far", "", {{.enabled = true}}, true};
  EXPECT_EQ(ask(&Replication::configure, "b", rules).code(), Errc::condition_failed);
  EXPECT_EQ(ask(&Replication::start_pull, "b", "far", PullLimits{.before_unix_ns = date - 1}).code(),
            Errc::condition_failed);
  pull("b", {.before_unix_ns = date});
  pull("b");
  EXPECT_TRUE(ask(&Replication::configure, "b", rules));
}

TEST_F(ReplicationTest, AnEmptyPullHidesNoEarlierOneWithALaterDate) {
  const PullLimits dated{.before_unix_ns = world.wall.unix_ns()};
  replicate();
  write("k", "later");
  drain();
  EXPECT_EQ(pull("c").versions, 1U);
  far.lose("k");
  EXPECT_EQ(pull("c").versions, 0U);
  EXPECT_EQ(ask(&Replication::start_pull, "c", "far", dated).code(), Errc::condition_failed);
}

TEST_F(ReplicationTest, OnlyACompletePullCatchesUpWithTheRemote) {
  server.create_bucket("other").enable_lock();
  remote::Registry registry(world.client);
  remote::Remote alias{Id128{{2}}, remote::FakeServer::settings("far")};
  alias.settings.name = "alias";
  for (const remote::Remote& each : {alias, remote::Remote{Id128{{3}}, remote::FakeServer::settings("other")}})
    ASSERT_TRUE(run(&remote::Registry::create, &registry, each, client::CallContext{}));
  const auto enable = [&](const char* name) {
    return ask(&Replication::configure, "b", Replication::Rules{name, "", {{.enabled = true}}, true}).code();
  };
  pull("b", {.before_unix_ns = world.wall.unix_ns()});
  EXPECT_EQ(enable("alias"), Errc::condition_failed);
  EXPECT_EQ(ask(&Replication::allow, "b", "alias").code(), Errc::condition_failed);

  server.options().reachable = false;
  ASSERT_TRUE(ask(&Replication::start_pull, "b", "far", PullLimits()));
  ASSERT_TRUE(ask(&Replication::cancel_pull, "b"));
  server.options().reachable = true;
  EXPECT_EQ(enable("far"), Errc::condition_failed);

  ASSERT_TRUE(ask(&Replication::start_pull, "b", "other", PullLimits()));
  loop.run_for(seconds(4));
  ASSERT_TRUE(status().pull.value().finished);
  EXPECT_EQ(enable("far"), Errc::condition_failed);

  ASSERT_TRUE(far.put("k", "abc", {}, server.now_unix_s()));
  far.find("k")->etag = std::string(32, '0');
  EXPECT_EQ(pull("b").failed, 1U);
  EXPECT_EQ(enable("far"), Errc::condition_failed);
  far.find("k")->etag = "900150983cd24fb0d6963f7d28e17f72";
  EXPECT_EQ(pull("b").failed, 0U);
  EXPECT_EQ(enable("far"), Errc::ok);
}

}  // namespace
}  // namespace cairn::object
