#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

class NestedKeysTest : public ReplicationTest {
 public:
  NestedKeysTest() { far.objects_hide_folders = true; }
};

TEST_F(NestedKeysTest, AKeyFailsAtAnyDepthBelowADeletedObject) {
  replicate();
  write("logs", "file");
  hide("logs");
  drain();
  for (const char* key : {"logs/", "logs/a", "logs/2027/", "logs/2027/a", "other/2027/a"}) write(key, "x");
  drain();
  for (const auto again : {&Replication::retry, &Replication::resync}) {
    ASSERT_TRUE(ask(again, "b"));
    drain();
    for (const char* key : {"logs/a", "logs/2027/", "logs/2027/a"}) EXPECT_EQ(state_of(key), State::failed) << key;
    EXPECT_EQ(status().failed, 3U);
    EXPECT_EQ(arrived("logs/2027/a").size(), 1U);
  }
}

TEST_F(NestedKeysTest, AKeyFailsIfItsFolderArrivesAsAnObjectMeanwhile) {
  replicate();
  server.options().bytes_per_s = 250;
  write("report", std::string(1000, 'x'));
  write("report/notes", "x");
  drain();
  EXPECT_EQ(state_of("report"), State::completed);
  EXPECT_EQ(state_of("report/notes"), State::failed);
}

TEST_F(NestedKeysTest, ADeleteMarkerHidesNoFolder) {
  replicate();
  write("a/b", "x");
  drain();
  hide("a");
  drain();
  EXPECT_EQ(status().failed, 0U);
  EXPECT_EQ(pull("c").versions, 1U);
  EXPECT_EQ(arrived("a"), Lines());
}

TEST_F(NestedKeysTest, TheAuditFindsKeysThatAClientOfTheRemoteHasHidden) {
  replicate();
  write("a/b/c", "x");
  drain();
  loop.run_for(seconds(30));
  ASSERT_TRUE(far.put("a", "x", {}, server.now_unix_s()));
  loop.run_for(seconds(230));
  EXPECT_FALSE(status().covers_all);
  ASSERT_TRUE(ask(&Replication::resync, "b"));
  drain();
  EXPECT_EQ(state_of("a/b/c"), State::failed);
}

}  // namespace
}  // namespace cairn::object
