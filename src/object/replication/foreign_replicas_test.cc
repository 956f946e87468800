#include "object/replication/replication_test_fixture.h"

namespace cairn::object {
namespace {

// "b" has sent "folder/k" to far/b/, and no bucket has that version any more.
class ForeignReplicasTest : public ReplicationTest {
 public:
  ForeignReplicasTest() {
    move_remote("far/b");
    replicate();
    write("folder/k", "");
    drain();
    const VersionId version = wait(&Store::head, ObjectName("folder/k"))->version;
    EXPECT_TRUE(wait(&Store::remove, ObjectName("folder/k", version), WriteConditions{}));
    EXPECT_TRUE(ask(&Replication::allow, "b", ""));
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

TEST_F(ForeignReplicasTest, AreFoundFromAboveAndBelow) {
  for (const char* path : {"far", "far/b", "far/b/folder"}) {
    move_remote(path);
    EXPECT_TRUE(refusal().contains("has replicas that this bucket lacks")) << path;
  }
  move_remote("far/c/cairn-backup");
  EXPECT_TRUE(refusal().contains("Cairn's own data"));
  move_remote("far/c");
  EXPECT_EQ(refusal(), "");
}

TEST_F(ForeignReplicasTest, APullCountsOnlyForTheUrlThatItRead) {
  move_remote("far/unused");
  pull("c");
  move_remote("far/b");
  EXPECT_TRUE(refusal().contains("has replicas that this bucket lacks"));
  EXPECT_EQ(pull("c").versions, 1U);
  EXPECT_EQ(refusal(), "");
}

TEST_F(ForeignReplicasTest, AnotherHostMayBeTheSameServer) {
  move_remote("far/empty");
  ASSERT_TRUE(ask(&Replication::allow, "b", "far"));
  remote::Remote alias{Id128{{2}}, remote::FakeServer::settings("alias")};
  alias.settings.url = "http://alias.invalid/far/empty";
  ASSERT_TRUE(run(&remote::Registry::create, &registry, alias, client::CallContext{}));
  EXPECT_TRUE(refusal("alias").contains("is assigned to bucket 'b'"));
}

}  // namespace
}  // namespace cairn::object
