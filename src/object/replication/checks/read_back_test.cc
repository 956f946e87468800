#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

class ReadBackTest : public ReplicationTest {
 public:
  // The fake's ETags are no MD5, as is normal only for encrypted replicas.
  ReadBackTest() {
    EXPECT_TRUE(configure([](BucketConfig& config) { config.encryption.mode = EncryptionMode::managed; }));
  }
  // With an MD5 as its ETag, so that a pull can verify it.
  Task<Result<ObjectInfo>> put_abc(std::string key) {
    CO_TRY(const auto writer, co_await store->put("b", std::move(key), {}));
    CO_TRY(co_await write_all(&world.pool, writer.get(), "abc"));
    co_return co_await writer->commit({.etag = "900150983cd24fb0d6963f7d28e17f72"});
  }
  void write_abc(const std::string& key) { ASSERT_TRUE(run(&ReadBackTest::put_abc, this, key)); }
  void refuse_uploads() {
    server.set_fault_hook([](Operation operation, const std::string& /*key*/) {
      return operation == Operation::put ? Fault::refuse : Fault::none;
    });
  }
};

TEST_F(ReadBackTest, ACorruptReplicaIsSentAgainAndTheBucketIsPartlyCoveredUntilThen) {
  replicate();
  for (const char* key : {"corrupt", "intact"}) write_abc(key);
  drain();
  far.corrupt("corrupt", 0);
  refuse_uploads();
  EXPECT_EQ(pull("c").failed, 1U);
  loop.run_for(seconds(5));
  EXPECT_TRUE(status().scanning);
  EXPECT_EQ(state_of("corrupt"), State::pending);
  server.set_fault_hook({});
  drain();
  EXPECT_FALSE(status().scanning);
  EXPECT_EQ(arrived("corrupt").size(), 2U);
  EXPECT_EQ(arrived("intact").size(), 1U);
  EXPECT_EQ(pull("d").first_failure, "");
  EXPECT_EQ(contents("d"), contents("b"));
}

TEST_F(ReadBackTest, ANewCopyUndoesNoLaterChangeOfEitherSite) {
  replicate();
  const std::vector<std::string> keys{"deleted", "deleted-there", "written", "written-there"};
  for (const std::string& key : keys) write_abc(key);
  drain();
  for (const std::string& key : keys) far.find(key)->archived = true;
  hide("deleted");
  write("written", "new");
  drain();
  ASSERT_TRUE(far.remove("deleted-there", {}, server.now_unix_s()));
  ASSERT_TRUE(far.put("written-there", "there", {}, server.now_unix_s()));
  far.find("written-there")->etag = "parts-1";
  EXPECT_EQ(pull("c").failed, 4U);
  drain();
  EXPECT_EQ(status().failed, 2U);
  EXPECT_EQ(arrived("deleted"), (Lines{"abc", "marker", "abc", "marker"}));
  EXPECT_EQ(arrived("deleted-there"), (Lines{"abc", "marker"}));
  EXPECT_EQ(arrived("written"), (Lines{"abc", "new", "abc", "new"}));
  EXPECT_EQ(arrived("written-there"), (Lines{"abc", "there"}));
  for (const char* key : {"deleted-there", "written-there"}) write(key, "again");
  drain();
  ASSERT_TRUE(ask(&Replication::retry, "b"));
  drain();
  EXPECT_EQ(status().failed, 0U);
  EXPECT_EQ(far.find("written-there")->body, "again");
}

TEST_F(ReadBackTest, AnIntactCopyLeavesAClientsDeletionInPlace) {
  replicate();
  write_abc("k");
  drain();
  loop.run_for(seconds(30));
  const remote::FakeVersion copy = *far.find("k");
  ASSERT_TRUE(far.put("k", copy.body, {.headers = copy.headers}, server.now_unix_s()));
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  EXPECT_EQ(pull("c").failed, 0U);
  drain();
  loop.run_for(seconds(30));
  EXPECT_EQ(arrived("k"), (Lines{"abc", "abc", "marker"}));
}

TEST_F(ReadBackTest, AnExpiredCopyIsNotSentOverAClientsDeletion) {
  replicate();
  for (int i = 0; i < 2; ++i) write_abc("k");
  drain();
  loop.run_for(seconds(30));
  const remote::FakeVersion copy = *far.find("k");
  ASSERT_TRUE(far.put("k", copy.body, {.headers = copy.headers}, server.now_unix_s()));
  far.objects["k"].erase(far.objects["k"].begin());
  ASSERT_TRUE(far.remove("k", {}, server.now_unix_s()));
  EXPECT_EQ(pull("c").failed, 0U);
  drain();
  EXPECT_EQ(arrived("k").back(), "marker");
  EXPECT_EQ(pull("b").failed, 0U);
  ASSERT_TRUE(ask(&Replication::retry, "b"));
  drain();
  EXPECT_EQ(status().failed, 0U);
  EXPECT_EQ(arrived("k").back(), "marker");
}

TEST_F(ReadBackTest, AVersionFailsOnceFourOfItsCopiesAreUnreadable) {
  replicate();
  write("k", "");
  for (const char* bucket : {"c", "d", "e", "f"}) {
    drain();
    far.find("k")->archived = true;
    EXPECT_EQ(pull(bucket).failed, 1U);
  }
  drain();
  // Neither forgets that the copies must be read.
  for (const auto again : {&Replication::retry, &Replication::resync}) {
    ASSERT_TRUE(ask(again, "b"));
    drain();
    EXPECT_TRUE(status().last_error.contains("corrupt or unreadable"));
    EXPECT_EQ(arrived("k").size(), 4U);
  }
  far.lose("k");
  ASSERT_TRUE(ask(&Replication::retry, "b"));
  drain();
  EXPECT_EQ(state_of("k"), State::completed);
}

TEST_F(ReadBackTest, AnIntactNoncurrentCopyDoesNotExcuseACorruptCurrentOne) {
  replicate();
  write_abc("k");
  drain();
  edit("k", [](Attributes& attributes) { attributes.owner = "alice"; });
  drain();
  far.corrupt("k", 0);
  EXPECT_EQ(pull("c").failed, 0U);
  drain();
  EXPECT_EQ(arrived("k").size(), 3U);
  EXPECT_EQ(far.find("k")->body, "abc");
}

TEST_F(ReadBackTest, ANewCopyWithAnotherEtagEndsTheFailure) {
  replicate();
  write_abc("k");
  drain();
  far.corrupt("k", 0);
  far.find("k")->etag = "encrypted";
  EXPECT_EQ(pull("c").failed, 1U);
  drain();
  EXPECT_EQ(pull("d").first_failure, "");
  EXPECT_EQ(contents("d"), contents("b"));
}

TEST_F(ReadBackTest, APullToAnEarlierDateTakesItsDataFromALaterCopy) {
  replicate();
  write_abc("k");
  drain();
  const int64_t date = world.wall.unix_ns();
  loop.run_for(seconds(2));
  far.corrupt("k", 0);
  EXPECT_EQ(pull("c").failed, 1U);
  drain();
  EXPECT_EQ(pull("d", {.before_unix_ns = date}).first_failure, "");
  EXPECT_EQ(contents("d"), contents("b"));
}

TEST_F(ReadBackTest, AttributesThatTheRemoteCannotDeliverStallNoPullAndAreSentAgain) {
  replicate();
  write("k", "x", {.user_metadata = {{"long", std::string(3000, 'm')}}});
  write("later", "x");
  drain();
  const std::string details = far.keys().front();
  server.set_fault_hook([&](Operation operation, const std::string& key) {
    const bool is_corrupt = key == details && arrived(details).size() == 1;
    return operation == Operation::get && is_corrupt ? Fault::refuse : Fault::none;
  });
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), std::string("c"), std::string(), CallContext{}));
  ASSERT_TRUE(ask(&Replication::start_pull, "c", "far", PullLimits()));
  loop.run_for(seconds(8));
  const PullProgress progress = ask(&Replication::pull_of, "c").value().value_or(PullProgress());
  EXPECT_EQ(progress.versions, 1U);
  EXPECT_EQ(progress.failed, 1U);
  drain();
  EXPECT_EQ(pull("c").failed, 0U);
  EXPECT_EQ(contents("c"), contents("b"));
  server.set_fault_hook({});
}

TEST_F(ReadBackTest, AttributesThatAPullFindsOnlyInAnEarlierVersionAreSentAgain) {
  replicate();
  write("k", "x", {.user_metadata = {{"long", std::string(3000, 'm')}}});
  drain();
  const std::string details = far.keys().front();
  const std::string intact = far.find(details)->body;
  ASSERT_TRUE(far.put(details, intact, {}, server.now_unix_s()));
  far.corrupt(details, 0);
  EXPECT_EQ(pull("c").failed, 0U);
  drain();
  EXPECT_EQ(far.find(details)->body, intact);
}

TEST_F(ReadBackTest, ACopyThatOnlyListingsShowIsSentAgainAndBlocksNoLaterChange) {
  replicate();
  write_abc("k");
  drain();
  const remote::FakeVersion lost = *far.find("k");
  server.set_fault_hook([&](Operation operation, const std::string& /*key*/) {
    auto& versions = far.objects["k"];
    std::erase_if(versions, [&](const remote::FakeVersion& version) { return version.id == lost.id; });
    if (operation == Operation::list) versions.insert(versions.begin(), lost);
    if (versions.empty()) far.lose("k");
    return Fault::none;
  });
  EXPECT_EQ(pull("c").failed, 1U);
  drain();
  EXPECT_EQ(state_of("k"), State::completed);
  write("k", "new");
  drain();
  EXPECT_EQ(far.find("k")->body, "new");
  EXPECT_EQ(pull("d").versions, 2U);
  server.set_fault_hook({});
}

TEST_F(ReadBackTest, ARepeatedCopyReplacesAFirstOneThatTheRemoteCannotDeliver) {
  replicate();
  write_abc("k");
  drain();
  const remote::Headers headers = far.find("k")->headers;
  ASSERT_TRUE(far.put("k", "abc", {.headers = headers}, server.now_unix_s()));
  far.find("k")->etag = "encrypted";
  // The comparison and the download each try the first copy ten times.
  int refusals = 20;
  server.set_fault_hook([&](Operation operation, const std::string& /*key*/) {
    return operation == Operation::get && refusals-- > 0 ? Fault::refuse : Fault::none;
  });
  ASSERT_TRUE(run(&Store::create_bucket, store.get(), std::string("c"), std::string(), CallContext{}));
  ASSERT_TRUE(ask(&Replication::start_pull, "c", "far", PullLimits()));
  loop.run_for(seconds(10));
  server.set_fault_hook({});
  EXPECT_EQ(ask(&Replication::pull_of, "c").value().value_or(PullProgress()).first_failure, "");
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReadBackTest, APullTriesEveryCopy) {
  replicate();
  write_abc("k");
  drain();
  const remote::Headers headers = far.find("k")->headers;
  far.corrupt("k", 0);
  for (const char* body : {"abc", "abd"}) ASSERT_TRUE(far.put("k", body, {.headers = headers}, server.now_unix_s()));
  for (remote::FakeVersion& copy : far.objects.at("k")) copy.etag = "same";
  EXPECT_EQ(pull("c").first_failure, "");
  EXPECT_EQ(contents("c"), contents("b"));
}

}  // namespace
}  // namespace cairn::object
