#include "object/replication.h"

#include "base/alarms.h"
#include "object/index/split_test_fixture.h"
#include "object/lifecycle.h"
#include "object/replication/remote_versions.h"
#include "remote/registry.h"
#include "remote/testing/fake_server.h"

namespace cairn::object {
namespace {

class ReplicationTest : public SplitTest {
 public:
  using State = ReplicationState;
  using Operation = remote::FakeServer::Operation;
  using Fault = remote::FakeServer::Fault;

  ReplicationTest() {
    far.enable_lock();
    far.min_part_bytes = 1;
    server.options().epoch_unix_s = world.wall.unix_ns() / seconds(1).ns;
    remote::Registry registry(world.client);
    EXPECT_TRUE(run(&remote::Registry::create, &registry,
                    remote::Remote{Id128{{1}}, remote::FakeServer::settings("far")}, client::CallContext{}));
    store->start_worker({.replication = {.remotes = &factory,
                                         .alarms = &alarms,
                                         .poll = seconds(1),
                                         .recheck_delay = seconds(24),
                                         .buffer_bytes = 64 << 10}});
  }
  // The worker refers to the members.
  ~ReplicationTest() override {
    loop.run(&Store::close, store.get());
    store.reset();
  }

  template <typename T, typename... Parameters, typename... Arguments>
  Result<T> ask(Task<Result<T>> (Replication::*method)(Parameters...), std::string bucket, Arguments... arguments) {
    return run(method, store->replication(), std::move(bucket), std::move(arguments)..., CallContext{});
  }
  void replicate(std::vector<ReplicationRule> rules = {{.enabled = true, .delete_markers = true}}) {
    set_versioning(Versioning::enabled);
    ASSERT_TRUE(ask(&Replication::configure, "b", Replication::Rules{"far", "", std::move(rules), true}));
  }
  ReplicationStatus status() { return ask(&Replication::status, "b").value(); }
  void drain() {
    for (int i = 0; i < 60 && (status().pending > 0 || status().scanning); ++i) loop.run_for(milliseconds(500));
    EXPECT_EQ(status().pending, 0U) << status().last_error;
  }
  State state_of(ObjectName name) { return wait(&Store::head, std::move(name)).value().replication.state; }
  void edit(ObjectName name, const std::function<void(Attributes&)>& change) {
    const auto apply = [&](ObjectInfo& info) {
      change(info.attributes);
      return Result<void>();
    };
    ASSERT_TRUE(wait(&Store::update_object, std::move(name), ObjectEdit{apply}));
  }
  // In the order of their arrival.
  Lines arrived(const std::string& key) {
    Lines lines;
    if (!far.objects.contains(key)) return lines;
    for (const auto& version : far.objects.at(key)) lines.push_back(version.is_delete_marker ? "marker" : version.body);
    return lines;
  }
  PullProgress pull(const std::string& bucket, PullLimits limits = {}) {
    (void)run(&Store::create_bucket, store.get(), bucket, std::string(), CallContext{});
    EXPECT_TRUE(ask(&Replication::start_pull, bucket, "far", limits));
    loop.run_for(seconds(4));
    PullProgress progress = ask(&Replication::pull_of, bucket).value().value();
    EXPECT_TRUE(progress.finished) << progress.obstacle;
    return progress;
  }
  // All that a pull must restore.
  Lines contents(const std::string& bucket) {
    Lines lines;
    const ListResult all = run(&Store::list_versions, store.get(), bucket, ListQuery{}, CallContext{}).value();
    for (const ObjectInfo& listed : all.objects) {
      lines.push_back(line_of(listed));
      if (listed.delete_marker) continue;
      const auto reader =
          run(&Store::open, store.get(), bucket, ObjectName(listed.key, listed.version), nullptr, CallContext{})
              .value();
      const Attributes& attributes = listed.attributes;
      lines.push_back(fmt::format("{} {} {} {} {} {} {}", listed.version, etag_of(run(&read_all, reader.get()).value()),
                                  etag_of(VersionOrigin::of(reader->info(), false).details), attributes.tags.size(),
                                  attributes.retention.until_unix_ns, attributes.legal_hold == true,
                                  std::to_underlying(listed.encryption.mode)));
    }
    return lines;
  }
  Result<ObjectInfo> receive(const std::string& body, ImportedVersion version) {
    return must_put("k", body, {.imported = std::make_shared<ImportedVersion>(std::move(version))});
  }

  remote::FakeServer server{loop};
  remote::FakeBucket& far = server.create_bucket("far");
  remote::FakeFactory factory{server, loop};
  Alarms alarms{loop};
};

TEST_F(ReplicationTest, VersionsArriveInOrderAndOutliveTheirDeletion) {
  replicate();
  server.options().reachable = false;
  const VersionId first = write("k", "1");
  hide("k");
  write("k", "2");
  loop.run_for(seconds(2));
  EXPECT_EQ(state_of("k"), State::pending);
  EXPECT_EQ(status().pending, 3U);
  EXPECT_TRUE(status().last_error.contains("unreachable"));
  server.options().reachable = true;
  drain();
  EXPECT_EQ(state_of("k"), State::completed);
  ASSERT_TRUE(erase({"k", first}));
  loop.run_for(seconds(35));
  EXPECT_EQ(arrived("k"), (Lines{"1", "marker", "2"}));
  EXPECT_EQ(records(keys::kReplicationWork), 0U);
}

TEST_F(ReplicationTest, AnEmptiedRemoteIsReportedUntilAResync) {
  const auto reported = [&] {
    loop.run_for(seconds(245));
    return std::ranges::any_of(alarms.list(), [](const auto& alarm) { return alarm.code == "replication_missing"; });
  };
  replicate();
  write("k", "1");
  EXPECT_FALSE(reported());
  far.lose("k");
  EXPECT_TRUE(reported());
  EXPECT_TRUE(status().last_error.contains("resync"));
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_FALSE(reported());
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  EXPECT_TRUE(reported());
}

TEST_F(ReplicationTest, AnAuditReachesEveryKeyAndReportsAnUnreachableRemote) {
  replicate({{.enabled = true, .existing_objects = true, .named_key_objects = true}});
  fill(260);  // more than one round's lookups
  write("z", "1");
  write("z", "2");
  drain();
  loop.run_for(seconds(40));
  server.options().reachable = false;
  loop.run_for(seconds(450));
  EXPECT_FALSE(status().covers_all);
  EXPECT_TRUE(status().last_error.contains("can't be checked"));
  server.options().reachable = true;
  far.objects.at("z").pop_back();
  loop.run_for(seconds(225));
  EXPECT_TRUE(status().covers_all);
  loop.run_for(seconds(225));
  EXPECT_TRUE(status().last_error.contains("resync"));
}

TEST_F(ReplicationTest, AnUploadIsAbandonedOnceItsMarkIsGone) {
  replicate();
  server.options().bytes_per_s = 10'000;
  ASSERT_TRUE(must_put("k", pattern(100'000, 1)));
  loop.run_for(seconds(3));
  ASSERT_EQ(far.uploads.size(), 1U);
  const engine::GroupId group = world.client.group_of_key(wait(&Store::find_bucket).value()->id);
  auto left = world.client.contents(group);
  ASSERT_EQ(std::erase_if(left, [](const auto& item) { return item.first.starts_with(keys::kPendingMarks); }), 1U);
  world.client.recover(group, std::move(left));
  loop.run_for(seconds(12));
  EXPECT_EQ(server.calls(Operation::upload_part), 7U);
  EXPECT_TRUE(far.objects.empty());
  EXPECT_TRUE(far.uploads.empty());
}

TEST_F(ReplicationTest, APullDropsNoLegalHold) {
  replicate();
  write("k", "from before object lock");
  drain();
  enable_object_lock();
  edit("k", [](Attributes& attributes) { attributes.legal_hold = true; });
  drain();
  far.denies_get_legal_hold = true;
  EXPECT_TRUE(pull("c").first_failure.contains("s3:GetObjectLegalHold"));
  far.denies_get_legal_hold = false;
  EXPECT_EQ(pull("c").first_failure, "");
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, APullStartsOverAfterALocalLoss) {
  replicate();
  ASSERT_TRUE(must_put("k", pattern(kChunkedBytes, 1)));
  write("slow", std::string(1000, 'x'));
  drain();
  ASSERT_TRUE(erase({"slow", wait(&Store::head, "slow").value().version}));
  server.options().bytes_per_s = 250;
  ASSERT_TRUE(ask(&Replication::start_pull, "b", "far", PullLimits()));
  loop.run_for(seconds(3));
  const engine::GroupId group = world.client.group_of_chunk(world.client.chunks().at(0));
  world.client.lose_chunks({group});
  server.options().bytes_per_s = 0;
  loop.run_for(seconds(6));
  EXPECT_EQ(read("k").code(), Errc::ok);
  EXPECT_EQ(status().pull.value().versions, 2U);
  EXPECT_FALSE(status().pull.value().precedes_loss);
  world.client.lose_chunks({group});
  EXPECT_TRUE(status().pull.value().precedes_loss);
}

TEST_F(ReplicationTest, ForgedOriginsAndDatesDisplaceNothing) {
  replicate();
  write("k", "good");
  drain();
  const int64_t now = server.now_unix_s();
  const remote::FakeVersion good = *far.find("k");
  ASSERT_TRUE(far.put("k", "evil", {.headers = good.headers}, now));
  pull("c");
  EXPECT_EQ(contents("c"), contents("b"));
  VersionOrigin pinned = VersionOrigin::of(wait(&Store::head, "k").value(), false);
  pinned.version.sequence = INT64_MAX;
  ASSERT_TRUE(far.put("k", "evil", {.headers = {{"x-amz-meta-cairn-origin", pinned.to_header()}}}, now));
  far.find("k")->received_unix_s = now + 2;
  EXPECT_EQ(pull("d", {.as_of_unix_ns = seconds(now + 1).ns}).versions, 1U);
  write("k", "newer");
  drain();
  ASSERT_TRUE(far.remove("k", {}, now + 200'000));
  EXPECT_TRUE(pull("b").first_failure.contains("a day ahead"));
  EXPECT_EQ(read("k").value(), "newer");
}

TEST_F(ReplicationTest, ALostBucketIsListedUntilItExistsAgain) {
  const auto listed = [&] { return run(&Replication::statuses, store->replication(), CallContext{}).value(); };
  const Id128 id = run(&Store::find_bucket, store.get(), std::string("b"), CallContext{}).value()->id;
  const engine::GroupId group = world.client.group_of_key(id);
  auto left = world.client.contents(group);
  left.erase(keys::bucket_state(id));
  left.erase(keys::config(id));
  world.client.recover(group, std::move(left));
  loop.run_for(seconds(11));
  ASSERT_EQ(listed().size(), 1U);
  EXPECT_TRUE(listed().at(0).last_error.contains("accept-loss b"));
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), std::string("b"), std::string(), CallContext{}));
  ASSERT_EQ(listed().size(), 1U);
  EXPECT_EQ(listed().at(0).last_error, "");
}

TEST_F(ReplicationTest, APullReplacesLostData) {
  const std::string body = pattern(kChunkedBytes, 1);
  ASSERT_TRUE(must_put("null", body));
  replicate({{.enabled = true, .existing_objects = true}});
  ASSERT_TRUE(must_put("k", body));
  drain();
  const Lines before = contents("b");
  for (const auto& chunk : world.client.chunks()) world.client.damage(chunk);
  ASSERT_EQ(read("k").code(), Errc::corrupt);
  ASSERT_EQ(pull("b").first_failure, "");
  reap_for(seconds(30));
  EXPECT_EQ(contents("b"), before);
  EXPECT_EQ(world.client.chunks().size(), 2U);
}

TEST_F(ReplicationTest, AttributesThatNoHeaderCarriesSurviveTheirDeletion) {
  replicate();
  write("k", "x", {.user_metadata = {{"long", std::string(3000, 'm')}, {"name", "gro\xc3\x9f"}}});
  drain();
  EXPECT_FALSE(far.find("k")->headers.contains("x-amz-meta-name"));
  const std::string details = far.keys().front();
  far.lose(details);
  EXPECT_TRUE(pull("d").first_failure.contains(details));
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  ASSERT_TRUE(far.put(details, "other", {}, server.now_unix_s()));
  ASSERT_TRUE(far.remove(details, {}, server.now_unix_s()));
  EXPECT_EQ(pull("c").first_failure, "");
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, TheObjectsOfTwoBucketsDoNotMix) {
  replicate();
  write("k", "x");
  drain();
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), std::string("c"), std::string(), CallContext{}));
  EXPECT_EQ(ask(&Replication::allow, "c", "far").code(), Errc::condition_failed);
  pull("c");
  ASSERT_TRUE(ask(&Replication::allow, "c", "far"));
  EXPECT_EQ(ask(&Replication::start_pull, "b", "far", PullLimits()).code(), Errc::condition_failed);
}

TEST_F(ReplicationTest, TheMatchingRuleWithTheHighestPriorityDecides) {
  write("a/old", "x");
  replicate({{.enabled = true, .priority = 1, .prefix = "a/", .delete_markers = true},
             {.enabled = true, .priority = 2, .prefix = "a/kept"},
             {.enabled = true, .priority = 3, .tags = {{"copy", "yes"}}},
             {.enabled = false, .priority = 4}});
  for (const char* key : {"a/gone", "a/kept", "other"}) write(key, "x");
  write("tagged", "x", {.tags = {{"copy", "yes"}}});
  hide("a/gone");
  hide("a/kept");
  drain();
  EXPECT_EQ(far.keys(), (Lines{"a/kept", "tagged"}));
  EXPECT_EQ(state_of("other"), State::none);
  EXPECT_FALSE(status().covers_all);
}

TEST_F(ReplicationTest, OnlyTheAdministratorChoosesARemoteAndNoTwoBucketsShareOne) {
  set_versioning(Versioning::enabled);
  const Replication::Rules rules{.destination = "far", .rules = {{.enabled = true}}};
  EXPECT_EQ(ask(&Replication::configure, "b", rules).code(), Errc::permission_denied);
  far.versioning = remote::Versioning::suspended;
  EXPECT_EQ(ask(&Replication::allow, "b", "far").code(), Errc::condition_failed);
  far.versioning = remote::Versioning::enabled;
  ASSERT_TRUE(ask(&Replication::allow, "b", "far"));
  ASSERT_TRUE(ask(&Replication::configure, "b", rules));
  EXPECT_FALSE(configure([](BucketConfig& config) { config.versioning = Versioning::suspended; }));
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), std::string("c"), std::string(), CallContext{}));
  EXPECT_EQ(ask(&Replication::allow, "c", "far").code(), Errc::condition_failed);
  server.options().reachable = false;
  write("k", "x");
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  loop.run_for(seconds(3));
  EXPECT_EQ(state_of("k"), State::none);
  EXPECT_EQ(records(keys::kReplicationWork), 0U);
}

TEST_F(ReplicationTest, MarksMoveWithASplitAndHoldOffLifecycleRules) {
  replicate();
  server.options().reachable = false;
  fill(30);
  split_all({.versions = 10});
  ASSERT_GT(ranges(), 1U);
  EXPECT_EQ(records(keys::kPendingMarks), 30U);
  ASSERT_TRUE(configure([](BucketConfig& config) { config.lifecycle = {{.enabled = true, .expire_days = 1}}; }));
  world.wall.offset = kTestDay * 3;
  const auto expire = [&] {
    return run(&apply_lifecycle, std::ref(*store), wait(&Store::find_bucket).value(), RangeKeys(),
               std::cref(world.wall), CancelToken{})
        .value();
  };
  EXPECT_EQ(expire(), 0U);
  loop.run_for(seconds(16));
  EXPECT_EQ(alarms.list().at(0).code, "replication_delayed");
  server.options().reachable = true;
  drain();
  EXPECT_EQ(expire(), 30U);
  drain();
  EXPECT_EQ(far.keys().size(), 30U);
}

TEST_F(ReplicationTest, AFailedVersionBlocksNothingAndItsRetryDoesNotBecomeCurrent) {
  enable_object_lock();
  replicate();
  far.lock.enabled = false;
  const VersionId held = write("k", "1", {.legal_hold = true});
  write("k", "2");
  write("cairn-backup/repository", "x");
  drain();
  EXPECT_EQ(state_of({"k", held}), State::failed);
  EXPECT_EQ(status().failed, 2U);
  far.lock.enabled = true;
  ASSERT_TRUE(ask(&Replication::retry, "b"));
  drain();
  EXPECT_EQ(arrived("k"), (Lines{"2", "1", "2"}));
  EXPECT_EQ(far.keys(), Lines{"k"});
  loop.run_for(seconds(16));
  EXPECT_EQ(alarms.list().at(0).code, "replication_failed");
}

TEST_F(ReplicationTest, HealthNamesABucketUntilItIsReplicated) {
  loop.run_for(seconds(16));
  EXPECT_EQ(alarms.list().at(0).code, "unreplicated_buckets");
  EXPECT_TRUE(alarms.list().at(0).what.ends_with(": b"));
  replicate({{.enabled = true, .existing_objects = true, .named_key_objects = true}});
  loop.run_for(seconds(16));
  EXPECT_TRUE(alarms.list().empty());
}

TEST_F(ReplicationTest, ARequestThatLandsLateIsCorrected) {
  replicate();
  write("k", "1");
  write("k", "2");
  drain();
  const remote::FakeVersion first = far.objects.at("k").front();
  ASSERT_TRUE(far.put("k", first.body, {.headers = first.headers}, server.now_unix_s()));
  loop.run_for(seconds(35));
  EXPECT_EQ(arrived("k"), (Lines{"1", "2", "1", "2"}));
  EXPECT_EQ(pull("c").versions, 2U);
}

TEST_F(ReplicationTest, APullKeepsTheSourcesOrderAndReportsALateUpload) {
  replicate();
  const VersionId old = write("k", "1");
  write("k", "2");
  drain();
  const remote::FakeVersion first = far.objects.at("k").front();
  edit({"k", old}, [](Attributes& attributes) { attributes.tags["t"] = "new"; });
  drain();
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  ASSERT_TRUE(far.put("k", first.body, {.headers = first.headers}, server.now_unix_s()));
  const PullProgress progress = pull("c");
  EXPECT_EQ(progress.ambiguous, 1U);
  EXPECT_EQ(progress.first_ambiguous, "k");
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, OnlyWhatTheRemoteLacksIsSentAgain) {
  replicate();
  server.set_fault_hook([this](Operation operation, const std::string& /*key*/) {
    return operation == Operation::put && far.objects.empty() ? Fault::lose_response : Fault::none;
  });
  write("k", "1");
  drain();
  write("lost", "2");
  edit("k", [](Attributes& attributes) { attributes.tags["t"] = "new"; });
  drain();
  EXPECT_EQ(far.find("k")->tags.size(), 1U);
  far.lose("lost");
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_EQ(arrived("k"), Lines{"1"});
  EXPECT_EQ(arrived("lost"), Lines{"2"});
}

TEST_F(ReplicationTest, APullRestoresEveryVersionAndMayBeRepeated) {
  write("old", "null version");
  enable_object_lock();
  replicate({{.enabled = true, .delete_markers = true, .existing_objects = true}});
  ASSERT_TRUE(must_put("empty", ""));
  write("gone", "x");
  hide("gone");
  write("locked", "x",
        {.tags = {{"a", "b"}}, .retention = {LockMode::compliance, seconds(2'000'000'000).ns}, .legal_hold = true});
  write("wordy", "x", {.user_metadata = {{"long", std::string(3000, 'm')}}, .link = {Link::Kind::symlink, "c/o"}});
  ASSERT_TRUE(configure([](BucketConfig& config) { config.encryption.mode = EncryptionMode::managed; }));
  ASSERT_TRUE(must_put("large", pattern(300'000, 1)));
  ASSERT_TRUE(wait(&Store::complete_upload, "parts", upload_parts("parts"),
                   ObjectStore::Completion{.parts = {{.number = 1, .etag = "e"}}, .etag = "e-1"}));
  drain();
  write("old", "newer");
  edit({"old", kNullVersion}, [](Attributes& attributes) { attributes.owner = "alice"; });
  drain();
  EXPECT_EQ(far.find("old")->body, "newer");
  EXPECT_EQ(far.find("large")->headers.at("x-amz-server-side-encryption"), "AES256");
  server.options().short_pages = true;
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(pull("c").first_failure, "");
    EXPECT_EQ(contents("c"), contents("b"));
  }
}

TEST_F(ReplicationTest, APullTakesObjectsThatClientsWroteThereAndRefusesCorruptOnes) {
  for (const char* key : {"bad", "good"}) {
    ASSERT_TRUE(far.put(key, "abc", {.headers = {{"x-amz-meta-a", "b"}}}, server.now_unix_s()));
    far.find(key)->etag = "\"900150983cd24fb0d6963f7d28e17f72\"";
  }
  far.corrupt("bad", 1);
  EXPECT_EQ(pull("b").first_failure, "'bad': its data at the remote does not match its ETag");
  EXPECT_EQ(read("bad").code(), Errc::not_found);
  EXPECT_EQ(read("good").value(), "abc");
  EXPECT_EQ(wait(&Store::head, "good").value().attributes.user_metadata, (Tags{{"a", "b"}}));
}

TEST_F(ReplicationTest, ADestinationPutsEachReplicaInItsPlaceOnceAndSendsNoneOn) {
  replicate();
  const std::string large = pattern(kChunkedBytes, 1);
  ASSERT_TRUE(receive("new", {.sequence = 30, .modified_unix_ns = 7}));
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(receive(large, {.sequence = 10}).value().version, 10U);
    ASSERT_TRUE(erase("k", {.imported = std::make_shared<ImportedVersion>(ImportedVersion{.sequence = 20})}));
  }
  EXPECT_EQ(receive("forged", {.sequence = 30}).code(), Errc::invalid_argument);
  EXPECT_EQ(versions(), (Lines{"k=" + etag_of("new") + "*", "k=marker", "k=" + etag_of(large)}));
  EXPECT_EQ(wait(&Store::head, "k").value().modified_unix_ns, 7);
  EXPECT_EQ(state_of("k"), State::replica);
  EXPECT_EQ(used().versions, 2);
  reap_for(seconds(30));
  EXPECT_EQ(world.client.chunks().size(), 1U);
  EXPECT_EQ(read({"k", 10}).value(), large);
  EXPECT_TRUE(far.objects.empty());
}

TEST_F(ReplicationTest, ABucketWithReplicasIsNotCovered) {
  replicate({{.enabled = true, .existing_objects = true, .named_key_objects = true}});
  ASSERT_TRUE(receive("x", {.sequence = 10}));
  EXPECT_FALSE(status().covers_all);
  drain();
  EXPECT_FALSE(status().covers_all);
  ASSERT_TRUE(erase({"k", 10}));
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_TRUE(status().covers_all);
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

TEST_F(ReplicationTest, APullOfSeveralStepsTakesEachKeyOnce) {
  for (int i = 0; i < 300; ++i) {
    ASSERT_TRUE(far.put(std::to_string(i), "abc", {}, server.now_unix_s()));
    far.find(std::to_string(i))->etag = "900150983cd24fb0d6963f7d28e17f72";
  }
  server.options().short_pages = true;
  EXPECT_EQ(pull("b").versions, 300U);
}

TEST_F(ReplicationTest, NoQuotaLimitsAPull) {
  replicate();
  write("k", "12");
  ASSERT_TRUE(wait(&Store::complete_upload, "parts", upload_parts("parts"),
                   ObjectStore::Completion{.parts = {{.number = 1, .etag = "e"}}, .etag = "e-1"}));
  drain();
  ASSERT_TRUE(
      run(&Directory::add_user, &store->directory(), User{.name = "ann", .quota = {.bytes = 1}}, CallContext{}));
  const BucketConfig config{.quota = {.bytes = 1}, .container_headers = {{"x-container-meta-quota-bytes", "1"}}};
  ASSERT_TRUE(run(&Store::add_bucket, store.get(), BucketInfo{.name = "c", .user = "ann"}, config, CallContext{}));
  EXPECT_EQ(pull("c").versions, 2U);
  EXPECT_EQ(
      run(&Store::check_quota, store.get(), std::string("c"), std::string("new"), uint64_t{1}, CallContext{}).code(),
      Errc::no_space);
}

TEST_F(ReplicationTest, AReplicasDateNeitherPinsItNorExpiresOlderVersions) {
  set_versioning(Versioning::enabled);
  EXPECT_EQ(receive("x", {.sequence = INT64_MAX}).code(), Errc::invalid_argument);
  EXPECT_EQ(receive("x", {.sequence = 10, .modified_unix_ns = INT64_MAX}).code(), Errc::invalid_argument);
  world.wall.offset = kTestDay * 10;
  ASSERT_TRUE(receive("precious", {.sequence = 10}));
  ASSERT_TRUE(receive("backdated", {.sequence = 20}));
  ASSERT_TRUE(configure([](BucketConfig& config) { config.lifecycle = {{.enabled = true, .noncurrent_days = 1}}; }));
  for (const size_t left : {2U, 1U}) {
    ASSERT_TRUE(run(&apply_lifecycle, std::ref(*store), wait(&Store::find_bucket).value(), RangeKeys(),
                    std::cref(world.wall), CancelToken{}));
    EXPECT_EQ(versions().size(), left);
    world.wall.offset = kTestDay * 13;
  }
}

}  // namespace

}  // namespace cairn::object
