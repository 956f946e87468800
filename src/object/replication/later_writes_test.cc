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
    loop.run_for(seconds(30));
  }
  void write_at_remote(remote::Headers headers = {}) {
    // The fake's ETags are no MD5, as is normal only for encrypted objects.
    headers.emplace(kEncryptionHeader, "AES256");
    ASSERT_TRUE(far.put("k", "new", {.headers = std::move(headers)}, server.now_unix_s()));
  }
  void expire_oldest() { far.objects["k"].erase(far.objects["k"].begin()); }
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
    EXPECT_EQ(contents("c").front(), contents("b").front());
  }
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
  ObjectInfo theirs = wait(&Store::head, ObjectName("k")).value();
  theirs.modified_unix_ns = world.wall.unix_ns();
  theirs.version = theirs.sequence = static_cast<uint64_t>(theirs.modified_unix_ns);
  write_at_remote({{"x-amz-meta-cairn-origin", VersionOrigin::of(theirs, false).to_header()}});
  expire_oldest();
  resync();
  expect_failure_until_pulled();
}

TEST_F(LaterWriteTest, AnEditWaitsForAPullOfAClientsWrite) {
  write_at_remote();
  edit("k", [](Attributes& attributes) { attributes.owner = "alice"; });
  expect_failure_until_pulled();
}

}  // namespace
}  // namespace cairn::object
