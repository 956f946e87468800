#include "object/replication/checks/edit_history.h"
#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

TEST_F(ReplicationTest, AnotherClustersEditFailsTheVersionUntilItIsTaken) {
  replicate();
  for (const char* key : {"both", "there"}) {
    write(key, "x");
    ObjectInfo theirs = wait(&Store::head, key).value();
    edit(key, [](Attributes& attributes) { attributes.owner = "alice"; });
    drain();
    theirs.replication.edits = 2;  // back to the first state
    const remote::Headers headers{{"x-amz-meta-cairn-origin", VersionOrigin::of(theirs, false).to_header()}};
    ASSERT_TRUE(far.put(key, "x", {.headers = headers}, server.now_unix_s()));
  }
  edit("both", [](Attributes& attributes) { attributes.owner = "bob"; });
  EXPECT_EQ(pull("b").failed, 2U);
  drain();
  EXPECT_EQ(status().failed, 2U);
  edit("both", [](Attributes& attributes) { attributes.owner.clear(); });
  ASSERT_TRUE(erase({"there", wait(&Store::head, "there").value().version}));
  EXPECT_EQ(pull("b").first_failure, "");
  drain();
  for (const char* key : {"both", "there"}) EXPECT_EQ(state_of(key), State::completed);
  pull("c");
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, AResyncOverwritesNoTagsOrLocksFromElsewhere) {
  enable_object_lock();
  replicate();
  for (const char* key : {"held", "retained", "tagged"}) write(key, "x");
  drain();
  far.find("held")->legal_hold = true;
  far.find("retained")->retention = remote::Retention{remote::LockMode::compliance, server.now_unix_s() + 9000};
  far.find("tagged")->tags["keep"] = "1";
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  for (const char* key : {"held", "retained", "tagged"}) EXPECT_EQ(state_of(key), State::failed) << key;
  EXPECT_EQ(far.find("tagged")->tags.size(), 1U);
}

TEST_F(ReplicationTest, AFailedVersionThatWaitsForItsRetryIsNoNewWrite) {
  replicate();
  write("k", "x");
  drain();
  far.find("k")->tags["keep"] = "1";
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  for (const bool edits : {false, true}) {
    drain();
    ASSERT_EQ(status().failed, 1U);
    server.options().reachable = false;
    edits ? edit("k", [](Attributes& attributes) { attributes.owner = "bob"; }) : replicate({{.enabled = true}});
    loop.run_for(seconds(30));
    EXPECT_EQ(status().pending, 1U);
    EXPECT_TRUE(status().scanning);
    server.options().reachable = true;
  }
}

TEST_F(ReplicationTest, MoreEditsThanAreRememberedAreNoConflict) {
  replicate();
  write("k", "x");
  for (size_t i = 0; i < 2 * kRememberedStates; ++i) {
    edit("k", [&](Attributes& attributes) { attributes.owner = attributes.tags["n"] = std::to_string(i); });
    if (i == 0) drain();
    server.options().reachable = false;
  }
  server.options().reachable = true;
  drain();
  EXPECT_EQ(state_of("k"), State::completed);
}

TEST_F(ReplicationTest, ManyEditsOfTagsHideNoConflict) {
  replicate();
  write("k", "x");
  drain();
  ObjectInfo theirs = wait(&Store::head, "k").value();
  for (size_t i = 0; i < 2 * kRememberedStates; ++i)
    edit("k", [&](Attributes& attributes) { attributes.tags["n"] = std::to_string(i); });
  drain();
  theirs.attributes.owner = "alice";
  theirs.replication.edits = 1;
  const remote::Headers headers{{"x-amz-meta-cairn-origin", VersionOrigin::of(theirs, false).to_header()}};
  ASSERT_TRUE(far.put("k", "x", {.headers = headers}, server.now_unix_s()));
  const std::string failure = pull("b").first_failure;
  EXPECT_TRUE(failure.contains("edited elsewhere")) << failure;
  EXPECT_FALSE(failure.contains("delete")) << failure;
}

TEST_F(ReplicationTest, EqualWritesWithinASecondKeepTheirOwnTags) {
  for (const char* tag : {"old", "new"}) {
    ASSERT_TRUE(far.put("k", "x", {}, server.now_unix_s()));
    far.find("k")->etag = "parts-1";
    far.find("k")->tags["t"] = tag;
  }
  pull("b");
  replicate({{.enabled = true, .existing_objects = true}});
  drain();
  EXPECT_EQ(status().failed, 0U);
  EXPECT_EQ(far.find("k")->tags["t"], "new");
}

TEST_F(ReplicationTest, RepeatingTheNewestVersionOverwritesNoEdit) {
  replicate();
  const VersionId older = must_put("k", "old").value().version;
  write("k", "newest");
  drain();
  edit("k", [](Attributes& attributes) { attributes.tags["t"] = "here"; });
  drain();
  far.find("k")->tags["t"] = "there";
  edit({"k", older}, [](Attributes& attributes) { attributes.owner = "alice"; });
  drain();
  EXPECT_EQ(state_of({"k", older}), State::failed);
}

TEST_F(ReplicationTest, AnEditOfARepeatedCopyIsAConflict) {
  replicate();
  const VersionId older = must_put("k", "old").value().version;
  write("k", "newest");
  drain();
  edit({"k", older}, [](Attributes& attributes) { attributes.owner = "alice"; });
  drain();
  far.find("k")->tags["t"] = "there";
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_EQ(state_of("k"), State::failed);
  EXPECT_EQ(far.find("k")->tags["t"], "there");
}

TEST_F(ReplicationTest, AnEditOfAnObjectFromTheRemoteIsSent) {
  ASSERT_TRUE(far.put("k", "x", {}, server.now_unix_s()));
  far.find("k")->etag = "parts-1";
  pull("b");
  edit("k", [](Attributes& attributes) { attributes.owner = "alice"; });
  replicate({{.enabled = true, .existing_objects = true}});
  drain();
  EXPECT_EQ(pull("c").versions, 1U);
  EXPECT_EQ(contents("c"), contents("b"));
}

TEST_F(ReplicationTest, ADestinationTakesAnEditOfItsOwnVersionUnlessItSendsItOn) {
  set_versioning(Versioning::enabled);
  ASSERT_TRUE(receive("x", {.sequence = must_put("k", "x").value().version, .edits = 1}));
  EXPECT_EQ(state_of("k"), State::replica);
  replicate();
  const VersionId sent = must_put("k", "y").value().version;
  drain();
  EXPECT_EQ(receive("y", {.sequence = sent, .edits = 1}).code(), Errc::invalid_argument);
}

}  // namespace
}  // namespace cairn::object
