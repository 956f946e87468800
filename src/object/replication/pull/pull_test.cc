#include "object/replication/replication_test_fixture.h"
#include "upgrade/formats.h"

namespace cairn::object {
namespace {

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

TEST_F(ReplicationTest, APullKeepsTheLocksOfObjectsThatClientsWroteThere) {
  const auto put_there = [&](const char* key) {
    EXPECT_TRUE(far.put(key, "there", {}, server.now_unix_s()));
    far.find(key)->etag = "parts-1";
    return far.find(key);
  };
  const auto has_object_lock = [&] {
    return run(&Store::find_bucket, store.get(), std::string("b"), CallContext{}).value()->config.object_lock;
  };
  put_there("plain");
  EXPECT_EQ(pull("b").versions, 1U);
  EXPECT_FALSE(has_object_lock());
  const int64_t until_unix_s = server.now_unix_s() + 1000;
  put_there("held")->legal_hold = true;
  put_there("retained")->retention = {remote::LockMode::compliance, until_unix_s};
  EXPECT_EQ(pull("b").versions, 3U);
  EXPECT_TRUE(has_object_lock());
  EXPECT_EQ(wait(&Store::head, "held").value().attributes.legal_hold, true);
  EXPECT_EQ(wait(&Store::head, "retained").value().attributes.retention,
            (Retention{LockMode::compliance, seconds(until_unix_s).ns}));
}

TEST_F(ReplicationTest, APullDuplicatesNoDeleteMarker) {
  replicate();
  for (const char* body : {"one", "two"}) {
    write("k", body);
    drain();
    ASSERT_TRUE(erase("k"));
    drain();
  }
  write("k", "three");
  drain();
  const Lines before = contents("b");
  EXPECT_EQ(pull("b").versions, 5U);
  EXPECT_EQ(contents("b"), before);
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  for (int i = 0; i < 2; ++i) pull("b");
  EXPECT_EQ(contents("b").size(), before.size() + 1);
  EXPECT_FALSE(read("k"));
}

TEST_F(ReplicationTest, APullHidesNoNewerObjectFromBeforeVersioning) {
  const auto put_there = [&](const char* key) {
    ASSERT_TRUE(far.put(key, "there", {}, server.now_unix_s()));
    far.find(key)->etag = "parts-1";
  };
  put_there("k");
  put_there("deleted");
  ASSERT_TRUE(far.remove("deleted", {}, server.now_unix_s()));
  loop.run_for(seconds(3));
  for (const char* key : {"k", "deleted", "later"}) write(key, "here");
  loop.run_for(seconds(3));
  put_there("later");
  EXPECT_EQ(pull("b").failed, 3U);
  EXPECT_EQ(read("later").value(), "there");
  for (const char* key : {"k", "deleted"}) {
    EXPECT_EQ(read(key).value_or(""), "here");
    write(key, "again");
  }
  EXPECT_EQ(pull("b").first_failure, "");
  EXPECT_EQ(read("k").value(), "again");
}

TEST_F(ReplicationTest, AnObjectFromBeforeVersioningFailsBelowAnOlderReplica) {
  write("k", "new");
  replicate();
  VersionOrigin older = VersionOrigin::of(wait(&Store::head, "k").value(), false);
  const int64_t unix_ns = older.version.modified_unix_ns - seconds(5).ns;
  older.version = {.sequence = static_cast<uint64_t>(unix_ns), .modified_unix_ns = unix_ns, .etag = "old"};
  ASSERT_TRUE(far.put("k", "old", {.headers = {{"x-amz-meta-cairn-origin", older.to_header()}}}, server.now_unix_s()));
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_EQ(state_of("k"), State::failed);
  write("k", "again");
  ASSERT_TRUE(ask(&Replication::retry, "b"));
  drain();
  EXPECT_EQ(status().failed, 0U);
}

TEST_F(ReplicationTest, APullReportsTagsAndHoldsThatWereSetAtTheRemote) {
  enable_object_lock();
  replicate();
  for (const char* key : {"held", "same", "tagged"}) write(key, "x", {.tags = {{"a", "b"}}});
  drain();
  far.find("held")->legal_hold = true;
  far.find("tagged")->tags["keep"] = "1";
  const Lines before = contents("b");
  EXPECT_EQ(pull("b").ambiguous, 2U);
  EXPECT_EQ(contents("b"), before);
}

TEST_F(ReplicationTest, APullStartsOverAfterALocalLoss) {
  replicate();
  ASSERT_TRUE(must_put("k", pattern(kChunkedBytes, 1)));
  write("slow", std::string(1000, 'x'));
  drain();
  ASSERT_TRUE(erase({"slow", wait(&Store::head, "slow").value().version}));
  far.find("k")->etag = wait(&Store::head, "k").value().etag;  // so that only "slow" is downloaded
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

TEST_F(ReplicationTest, APullGoesOnAfterAVersionThatTheRemoteCannotDeliver) {
  using Server = remote::FakeServer;
  replicate();
  for (const char* key : {"corrupt", "intact"}) write(key, "x");
  drain();
  server.set_fault_hook([](Server::Operation operation, const std::string& key) {
    return operation == Server::Operation::get && key == "corrupt" ? Server::Fault::refuse : Server::Fault::none;
  });
  const PullProgress progress = pull("c");
  EXPECT_EQ(progress.versions, 1U);
  EXPECT_TRUE(progress.first_failure.contains("can't deliver"));
  server.set_fault_hook({});
  EXPECT_EQ(pull("c").failed, 0U);
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, APullGoesOnAfterAKeyForWhichEveryRequestFails) {
  replicate();
  for (int i = 0; i < 1001; ++i) ASSERT_TRUE(far.put(fmt::format("a{}", i), "", {}, server.now_unix_s()));
  write("big", "x", {.user_metadata = {{"note", std::string(1500, 'n')}}});
  write("intact", "x");
  drain();
  server.set_fault_hook([](Operation operation, const std::string& key) {
    const bool is_damaged = key.starts_with('a') || is_reserved_remote_key(key);
    return operation != Operation::list && is_damaged ? Fault::refuse : Fault::none;
  });
  const PullProgress progress = pull("c");
  EXPECT_EQ(progress.versions, 1U);
  EXPECT_EQ(progress.failed, 1002U);
  EXPECT_TRUE(progress.first_failure.contains("can't deliver its metadata"));
}

TEST_F(ReplicationTest, ADamagedReplicaHoldsBackNoLaterVersion) {
  replicate();
  for (const char* key : {"k", "intact"}) write(key, "x");
  drain();
  server.set_fault_hook([&](Operation operation, const std::string& key) {
    return operation == Operation::head && key == "k" && arrived("k").size() == 1 ? Fault::refuse : Fault::none;
  });
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  write("k", "new");
  drain();
  EXPECT_EQ(arrived("k"), (Lines{"x", "new"}));
}

TEST_F(ReplicationTest, APullWaitsForARemoteThatOnlyLists) {
  replicate();
  write("only", "x");
  drain();
  server.set_fault_hook([](Operation operation, const std::string&) {
    return operation == Operation::head ? Fault::refuse : Fault::none;
  });
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), "c", std::string(), CallContext{}));
  ASSERT_TRUE(ask(&Replication::start_pull, "c", "far", PullLimits()));
  loop.run_for(seconds(30));
  server.set_fault_hook({});
  loop.run_for(seconds(5));
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, APullImportsNoMarkerThatAnUnreadableCopyHasUndone) {
  replicate();
  for (const char* key : {"k", "other"}) write(key, "x");
  drain();
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  ASSERT_EQ(arrived("k"), (Lines{"x", "marker", "x"}));
  const auto versions = far.objects.at("k");
  for (const bool is_missing : {false, true}) {
    const std::string bucket = is_missing ? "missing" : "failing";
    int heads = 0;
    server.set_fault_hook([&](Operation operation, const std::string& key) {
      far.objects["k"] = versions;
      if (operation != Operation::head || key != "k" || ++heads > (is_missing ? 1 : 10)) return Fault::none;
      far.objects["k"].pop_back();
      return is_missing ? Fault::none : Fault::refuse;
    });
    EXPECT_GT(pull(bucket).failed, 0U);
    server.set_fault_hook({});
    EXPECT_EQ(pull(bucket).failed, 0U);
    EXPECT_EQ(contents(bucket), contents("b"));
  }
}

TEST_F(ReplicationTest, AnUnreadableCopyDoesNotCountAsUnchanged) {
  using Server = remote::FakeServer;
  replicate();
  write("k", "old");
  drain();
  const remote::Headers headers = far.find("k")->headers;
  ASSERT_TRUE(far.put("k", "new", {.headers = headers}, server.now_unix_s()));
  far.find("k")->etag = "rewritten-1";
  server.set_fault_hook([](Server::Operation operation, const std::string& /*key*/) {
    return operation == Server::Operation::get ? Server::Fault::refuse : Server::Fault::none;
  });
  ASSERT_TRUE(ask(&Replication::start_pull, "b", "far", PullLimits()));
  loop.run_for(seconds(10));
  EXPECT_EQ(ask(&Replication::pull_of, "b").value().value_or(PullProgress()).failed, 1U);
  server.set_fault_hook({});
  EXPECT_EQ(pull("b").failed, 0U);
  EXPECT_EQ(read("k").value(), "new");
}

TEST_F(ReplicationTest, AFutureIdStaysIgnoredWhenItsDateComes) {
  replicate();
  world.wall.offset = seconds(200'000);
  const VersionId early = write("k", "old");
  world.wall.offset = {};
  drain();
  ASSERT_TRUE(erase({"k", early}));
  loop.run_for(seconds(3));
  write("k", "new");
  drain();
  world.wall.offset = seconds(200'000);
  EXPECT_EQ(pull("b").versions, 2U);
  EXPECT_EQ(read("k").value(), "new");
}

TEST_F(ReplicationTest, ACopyWithAnotherEtagIsOneVersionAndReplacesAnArchivedOne) {
  replicate();
  write("k", "x");
  drain();
  edit("k", [](Attributes& attributes) { attributes.owner = "alice"; });
  drain();
  far.find("k")->etag = "encrypted";
  EXPECT_EQ(pull("c").versions, 1U);
  far.objects.at("k").front().archived = true;
  EXPECT_EQ(pull("d").failed, 0U);
  EXPECT_EQ(contents("d"), contents("b"));
}

TEST_F(ReplicationTest, APullFindsAnEditWhoseFirstCopyHasExpired) {
  replicate();
  const VersionId first = write("k", "old");
  drain();
  EXPECT_EQ(pull("b").ambiguous, 0U);
  const remote::Headers headers = far.find("k")->headers;
  far.lose("k");
  ASSERT_TRUE(far.put("k", "new", {.headers = headers}, server.now_unix_s()));
  far.find("k")->etag = "rewritten-1";
  EXPECT_EQ(pull("b").ambiguous, 1U);
  EXPECT_EQ(read("k").value(), "new");
  EXPECT_EQ(read({"k", first}).value(), "old");
  const Lines once = contents("b");
  pull("b");
  EXPECT_EQ(contents("b"), once);
}

TEST_F(ReplicationTest, ABacklogDoesNotHideWhatClientsWroteAtTheRemote) {
  replicate();
  server.options().reachable = false;
  for (const char* key : {"k", "deleted"}) write(key, "before");
  hide("deleted");
  loop.run_for(seconds(3));
  for (const char* key : {"k", "deleted"}) {
    ASSERT_TRUE(far.put(key, "during", {}, server.now_unix_s()));
    far.find(key)->etag = "parts-1";
  }
  server.options().reachable = true;
  drain();
  EXPECT_EQ(pull("b").ambiguous, 2U);
  drain();
  for (const char* key : {"k", "deleted"}) {
    EXPECT_EQ(read(key).value_or(""), "during");
    EXPECT_EQ(arrived(key), (Lines{"during", "before", "during"}));
  }
}

TEST_F(ReplicationTest, ADefaultRetentionProtectsEveryReplicaAndIsNotPulled) {
  far.enable_lock(30, remote::LockMode::governance);
  enable_object_lock();
  replicate();
  const auto in_days = [now = server.now_unix_s()](int64_t days) { return seconds(now + days * 86'400).ns; };
  write("none", "x");
  write("later", "x");
  write("short", "x", {.retention = {LockMode::governance, in_days(1)}});
  write("wordy", "x",
        {.user_metadata = {{"long", std::string(3000, 'm')}}, .retention = {LockMode::compliance, in_days(40)}});
  drain();
  const auto locked_until = [&](const std::string& key) {
    return seconds(far.find(key)->retention.value().until_unix_s).ns;
  };
  EXPECT_GT(locked_until("short"), in_days(29));
  EXPECT_EQ(locked_until(far.keys().front()), in_days(40));
  for (const char* key : {"later", "wordy"})
    edit(key, [&](Attributes& attributes) { attributes.retention = {LockMode::compliance, in_days(50)}; });
  drain();
  EXPECT_EQ(locked_until(far.keys().front()), in_days(50));
  EXPECT_EQ(far.find("later")->retention.value().mode, remote::LockMode::compliance);
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_EQ(far.last_sequence, 7U);  // the owner, four versions, the attributes of "wordy", and "later" again
  pull("c");
  EXPECT_EQ(contents("c"), contents("b"));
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

TEST_F(ReplicationTest, DataThatReplacesSharedDataGoesWithItsVersion) {
  set_format(upgrade::kLatestFormat);
  replicate();
  const Result<ObjectInfo> source = must_put("k", pattern(1 << 20, 1));
  ASSERT_TRUE(source);
  drain();
  ASSERT_TRUE(copy("k", "copy"));
  ASSERT_TRUE(erase({"copy", wait(&Store::head, ObjectName("copy")).value().version}));
  drain();
  for (const auto& chunk : world.client.chunks()) world.client.damage(chunk);
  ASSERT_EQ(pull("b").first_failure, "");
  ASSERT_TRUE(read("k"));
  ASSERT_TRUE(erase({"k", source->version}));
  reap_for(seconds(90));
  EXPECT_EQ(world.client.chunks().size(), 0U);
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

TEST_F(ReplicationTest, ANewRemoteGetsAVersionFromAClockThatWasAhead) {
  replicate();
  write("k", "x");
  const auto postdate = [](ObjectInfo& info) {
    info.modified_unix_ns += seconds(600).ns;
    return Result<void>();
  };
  ASSERT_TRUE(wait(&Store::update_object, ObjectName("k"), ObjectEdit{postdate}));
  drain();
  remote::FakeBucket& other = server.create_bucket("other");
  other.enable_lock();
  remote::Registry registry(world.client);
  ASSERT_TRUE(run(&remote::Registry::create, &registry,
                  remote::Remote{Id128{{2}}, remote::FakeServer::settings("other")}, client::CallContext{}));
  const Replication::Rules rules{"other", "", {{.enabled = true, .existing_objects = true}}, true};
  ASSERT_TRUE(ask(&Replication::configure, "b", rules));
  drain();
  EXPECT_EQ(sent_keys(other), Lines{"k"});
}

TEST_F(ReplicationTest, APullOfSeveralStepsTakesEachKeyOnce) {
  for (int i = 0; i < 300; ++i) {
    ASSERT_TRUE(far.put(std::to_string(i), "abc", {}, server.now_unix_s()));
    far.find(std::to_string(i))->etag = "900150983cd24fb0d6963f7d28e17f72";
  }
  server.options().short_pages = true;
  EXPECT_EQ(pull("b").versions, 300U);
}

TEST_F(ReplicationTest, APullGivesNoReplicaADefaultKeyThatCameLater) {
  replicate();
  write("k", "");
  drain();
  ASSERT_TRUE(wait(&Store::remove, ObjectName("k", wait(&Store::head, ObjectName("k"))->version), WriteConditions{}));
  ASSERT_TRUE(configure([](BucketConfig& config) { config.encryption = {EncryptionMode::named_key, "removed"}; }));
  EXPECT_EQ(pull("b").first_failure, "");
  EXPECT_EQ(wait(&Store::head, ObjectName("k")).value().encryption.mode, EncryptionMode::managed);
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

}  // namespace
}  // namespace cairn::object
