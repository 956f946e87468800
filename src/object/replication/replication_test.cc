#include "object/lifecycle.h"
#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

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
  const auto incoming = std::make_shared<ImportedVersion>(ImportedVersion{
      .sequence = static_cast<uint64_t>(world.wall.unix_ns()), .modified_unix_ns = world.wall.unix_ns()});
  ASSERT_TRUE(must_put("incoming", "2", {.imported = incoming}));
  ASSERT_EQ(state_of("incoming"), State::replica);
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

TEST_F(ReplicationTest, AnAuditTakesNoEarlierVersionWithTheSameDataForALostOne) {
  replicate();
  for (const char* body : {"a", "b", "a"}) write("k", body);
  drain();
  loop.run_for(seconds(40));
  far.objects.at("k").pop_back();
  loop.run_for(seconds(450));
  EXPECT_TRUE(status().last_error.contains("resync"));
}

TEST_F(ReplicationTest, AnAuditFindsADeletedVersionWithAFutureDateOnTop) {
  replicate();
  world.wall.offset = seconds(800);
  const VersionId early = write("k", "old");
  world.wall.offset = {};
  drain();
  ASSERT_TRUE(erase({"k", early}));
  write("k", "new");
  drain();
  loop.run_for(seconds(40));
  std::swap(far.objects.at("k").front(), far.objects.at("k").back());  // as another Cairn orders them
  loop.run_for(seconds(450));
  EXPECT_TRUE(status().last_error.contains("resync"));
}

TEST_F(ReplicationTest, AKeyLosesAFutureDateWithItsLastVersion) {
  set_versioning(Versioning::enabled);
  world.wall.offset = seconds(200'000);
  const VersionId early = write("k", "1");
  world.wall.offset = {};
  const VersionId later = write("k", "2");
  const Result<ObjectInfo> refused = receive("3", {.sequence = later + 1});
  ASSERT_FALSE(refused);
  EXPECT_TRUE(refused.error().message().contains("delete all versions"));
  ASSERT_TRUE(erase({"k", early}));
  ASSERT_TRUE(erase({"k", later}));
  const VersionId cured = write("k", "2");
  EXPECT_LE(cured, static_cast<VersionId>(world.wall.unix_ns()));
}

TEST_F(ReplicationTest, ASlowRequestGetsNoVersionIdInTheFuture) {
  set_versioning(Versioning::enabled);  // A destination has no rules.
  const VersionId earlier = write("k", "1");
  loop.run_for(seconds(1));
  const VersionId reserved = wait(&Store::reserve_version, std::string("k")).value();
  EXPECT_GT(reserved, earlier);
  EXPECT_LE(reserved, static_cast<VersionId>(world.wall.unix_ns()));
}

TEST_F(ReplicationTest, AnAuditFindsALostVersionThatHasItsPredecessorsEtag) {
  replicate();
  for (int i = 0; i < 2; ++i) {
    write("k", "");
    loop.run_for(seconds(40));
  }
  far.objects.at("k").pop_back();
  loop.run_for(seconds(450));
  EXPECT_TRUE(status().last_error.contains("resync"));
}

TEST_F(ReplicationTest, AnAuditFindsTheLossOfACopyWithNewMetadata) {
  replicate();
  write("k", "");
  loop.run_for(seconds(40));
  const auto post = [&](ObjectInfo& info) {
    info.modified_unix_ns = world.wall.unix_ns();
    return Result<void>();
  };
  ASSERT_TRUE(wait(&Store::update_object, ObjectName("k"), ObjectEdit{post}));
  loop.run_for(seconds(450));
  EXPECT_EQ(status().last_error, "");
  ASSERT_EQ(far.objects.at("k").size(), 2U);
  far.objects.at("k").pop_back();
  loop.run_for(seconds(450));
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
  EXPECT_TRUE(sent_keys(far).empty());
  EXPECT_TRUE(far.uploads.empty());
}

TEST_F(ReplicationTest, AResyncReportsAMarkerOfAnotherCairnUntilItIsGone) {
  replicate();
  const VersionId version = write("k", "x");
  drain();
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  far.objects.at("k").back().id = format_version(version + seconds(1).ns);
  for (const auto request : {&Replication::resync, &Replication::retry}) {
    ASSERT_TRUE(ask(request, "b"));
    drain();
    EXPECT_TRUE(status().last_error.contains("hides it"));
  }
  far.objects.at("k").pop_back();
  ASSERT_TRUE(ask(&Replication::retry, "b"));
  drain();
  EXPECT_EQ(state_of("k"), State::completed);
}

TEST_F(ReplicationTest, AScanLastsUntilItsVersionsAreSent) {
  write("k", "x");
  far.capacity_bytes = 0;
  replicate({{.enabled = true, .existing_objects = true}});
  loop.run_for(seconds(5));
  EXPECT_TRUE(status().scanning);
  far.capacity_bytes = UINT64_MAX;
  drain();
  EXPECT_FALSE(status().scanning);
}

TEST_F(ReplicationTest, AnEmptyBucketIsCoveredWithoutAScan) {
  replicate({{.enabled = true, .named_key_objects = true}});
  EXPECT_TRUE(status().covers_all);
  EXPECT_FALSE(status().scanning);
}

TEST_F(ReplicationTest, AWriteJustBeforeTheRulesOfAnEmptyBucketIsSent) {
  using Client = client::MemoryClient;
  set_versioning(Versioning::enabled);
  write("k", "x");
  ASSERT_TRUE(ask(&Replication::allow, "b", "far"));
  // Listings miss the write until the rules are committed.
  world.client.set_scan_hook([](const kv::ScanOptions& options, kv::ScanResult& result) {
    if (options.begin.starts_with(keys::kObjects) || options.begin.starts_with(keys::kVersions)) result.items.clear();
  });
  world.client.set_fault_hook([this](Client::Operation operation) {
    if (operation == Client::Operation::kv_batch) world.client.set_scan_hook({});
    return Client::Fault::none;
  });
  const Replication::Rules rules{"far", "", {{.enabled = true, .named_key_objects = true}}, true};
  ASSERT_TRUE(ask(&Replication::configure, "b", rules));
  drain();
  EXPECT_TRUE(status().covers_all);
  EXPECT_EQ(arrived("k"), Lines{"x"});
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

TEST_F(ReplicationTest, NoVersionCompletesWhileTheRemoteSuspendsVersioning) {
  replicate();
  write("other", "x");
  drain();
  far.versioning = remote::Versioning::suspended;
  for (const char* body : {"1", "2", "3"}) write("k", body);
  loop.run_for(seconds(5));
  EXPECT_EQ(status().pending, 3U);
  far.versioning = remote::Versioning::enabled;
  drain();
  EXPECT_EQ(arrived("k"), (Lines{"1", "1", "2", "3"}));
}

TEST_F(ReplicationTest, ACopyFromAShortSuspensionIsSentAgain) {
  replicate();
  bool has_suspended = false;
  server.set_fault_hook([&](Operation operation, const std::string& /*key*/) {
    const bool suspends = operation == Operation::put && !std::exchange(has_suspended, true);
    far.versioning = suspends ? remote::Versioning::suspended : remote::Versioning::enabled;
    return Fault::none;
  });
  write("k", "x");
  drain();
  EXPECT_EQ(arrived("k"), (Lines{"x", "x"}));
  EXPECT_NE(far.find("k")->id, "null");
  server.set_fault_hook({});
}

TEST_F(ReplicationTest, NoOtherBucketInheritsDeletedObjects) {
  replicate({{.enabled = true, .existing_objects = true}});
  const VersionId version = write("k", "x");
  drain();
  ASSERT_TRUE(erase({"k", version}));
  ASSERT_TRUE(ask(&Replication::allow, "b", ""));
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), std::string("c"), std::string(), CallContext{}));
  EXPECT_EQ(ask(&Replication::allow, "c", "far").code(), Errc::condition_failed);
  EXPECT_TRUE(ask(&Replication::allow, "b", "far"));
}

TEST_F(ReplicationTest, SeparateAttributesKeepTheirLegalHold) {
  enable_object_lock();
  replicate();
  write("k", "x", {.user_metadata = {{"long", std::string(3000, 'm')}}});
  drain();
  for (const bool held : {true, false}) {
    edit("k", [&](Attributes& attributes) { attributes.legal_hold = held; });
    drain();
    EXPECT_EQ(far.find("k")->legal_hold, held);
    EXPECT_TRUE(far.find(far.keys().front())->legal_hold);
  }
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
  EXPECT_EQ(sent_keys(far), (Lines{"a/kept", "tagged"}));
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
  EXPECT_EQ(sent_keys(far).size(), 30U);
}

TEST_F(ReplicationTest, AResyncSendsNoMarkerOfAnExpiry) {
  replicate();
  for (const char* key : {"deleted", "expired"}) write(key, "x");
  drain();
  hide("deleted");
  ASSERT_TRUE(erase("expired", {.by_lifecycle = true}));
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_EQ(sent_keys(far), Lines{"expired"});
  EXPECT_EQ(arrived("expired"), Lines{"x"});
}

TEST_F(ReplicationTest, AConversionNeitherDropsNorAddsMarks) {
  control::ClusterMap map = world.client.map();
  const std::vector places(2, map.groups[0].replicas);
  control::add_pool(map, {.name = "slow"}, places);
  ++map.epoch;
  world.client.set_map(std::move(map));
  const std::string body = pattern(kChunkedBytes, 1);
  replicate();
  write("sent", body);
  drain();
  server.options().reachable = false;
  write("waiting", body);
  ASSERT_TRUE(wait(&Store::convert_bucket, std::string("slow")));
  const auto moved = [&] { return wait(&Store::conversion_of).value().value_or(ConversionProgress()).moved; };
  for (int i = 0; i < 80 && moved() < 2; ++i) loop.run_for(seconds(1));
  EXPECT_EQ(moved(), 2U);
  EXPECT_EQ(state_of("sent"), State::completed);
  EXPECT_EQ(status().pending, 1U);
  server.options().reachable = true;
  loop.run_for(seconds(60));
  drain();
  for (const char* key : {"sent", "waiting"}) EXPECT_EQ(arrived(key), Lines{body});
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
  EXPECT_EQ(sent_keys(far), Lines{"k"});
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

TEST_F(ReplicationTest, ATagRemovalIsSentOnlyWhileARuleMatches) {
  replicate(
      {{.enabled = true, .priority = 1, .prefix = "a/"}, {.enabled = true, .priority = 2, .tags = {{"copy", "yes"}}}});
  for (const char* key : {"a/stays", "leaves"}) {
    write(key, "x", {.tags = {{"copy", "yes"}}});
    drain();
    edit(key, [](Attributes& attributes) { attributes.tags.clear(); });
    drain();
  }
  EXPECT_TRUE(far.find("a/stays")->tags.empty());
  EXPECT_EQ(state_of("a/stays"), State::completed);
  EXPECT_EQ(far.find("leaves")->tags.size(), 1U);
  EXPECT_EQ(state_of("leaves"), State::none);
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
  EXPECT_TRUE(sent_keys(far).empty());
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
