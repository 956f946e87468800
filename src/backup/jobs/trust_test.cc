// What counts as damage, what a schedule reads back, and what a failed job leaves behind.
#include <algorithm>
#include <string>
#include <vector>

#include "backup/repository/layout.h"
#include "backup/testing/group_schedule_fixture.h"

namespace cairn::backup {
namespace {

class BackupTrustTest : public GroupScheduleTest {
 protected:
  using Server = remote::FakeServer;

  remote::FakeBucket& bucket() { return server_.bucket("far"); }
  std::vector<std::string> packs_of(const std::string& backup) {
    return bucket().keys(repo::packs_prefix(repo::chain_of(backup)));
  }
  std::string noise(size_t bytes) {
    std::string data(bytes, '\0');
    loop_.rng().fill(std::as_writable_bytes(std::span(data)));
    return data;
  }
  std::string data_pack_of(const std::string& backup) {
    return std::ranges::max(packs_of(backup), {},
                            [&](const std::string& key) { return bucket().find(key)->body.size(); });
  }
  bool is_healthy() {
    (void)protection();
    return std::ranges::none_of(manager().alarms(), &Alarm::unhealthy);
  }
};

TEST_F(BackupTrustTest, PacksThatKeepFailingAreNoDamage) {
  const std::string backup = back_up();
  server_.set_fault_hook([](Server::Operation operation, const std::string& key) {
    return operation == Server::Operation::get && key.contains("/packs/") ? Server::Fault::refuse : Server::Fault::none;
  });
  EXPECT_EQ(wait(submit(VerifyRequest{backup})).error, Errc::unavailable);
  EXPECT_FALSE(protection().damaged);
  EXPECT_TRUE(protection().failing);
  EXPECT_FALSE(is_healthy());
  server_.set_fault_hook({});
  EXPECT_EQ(uploaded_bytes(back_up()), 0U);
}

TEST_F(BackupTrustTest, ARefusedPackIsNoDamageButATruncatedOneIs) {
  db().text = noise(10'000);
  const std::string backup = back_up();
  const std::string pack = data_pack_of(backup);
  bucket().find(pack)->archived = true;
  EXPECT_EQ(wait(submit(RestoreRequest{backup, {.name = "spare"}})).error, Errc::permission_denied);
  EXPECT_FALSE(protection().damaged);
  EXPECT_TRUE(protection().failing);
  bucket().find(pack)->archived = false;
  bucket().find(pack)->body.clear();
  EXPECT_EQ(wait(submit(VerifyRequest{backup})).error, Errc::corrupt);
  EXPECT_TRUE(protection().damaged);
}

TEST_F(BackupTrustTest, OnlyAPromisedCopyMakesTheClusterUnhealthy) {
  EXPECT_EQ(alarms(), "no_offsite_copy");
  EXPECT_TRUE(is_healthy());
  create({2, 0, 0, 0});
  run();
  EXPECT_TRUE(is_healthy());
  server_.remove_bucket("far");
  run();
  EXPECT_FALSE(is_healthy());
  EXPECT_TRUE(protection().failing);
}

TEST_F(BackupTrustTest, AScheduleReadsItsBackupsBackByDefault) {
  db().text = noise(10'000);
  create({2, 0, 0, 0});
  bucket().corrupt(data_pack_of(run().items.at(0).backup), 5000);
  EXPECT_EQ(run().error, Errc::corrupt);
  EXPECT_TRUE(protection().damaged);
  EXPECT_EQ(wait(submit(VerifyRequest{run().items.at(0).backup})).error, Errc::ok);
}

TEST_F(BackupTrustTest, ABackupReusesNoArchivedPack) {
  db().text = noise(10'000);
  bucket().find(data_pack_of(back_up()))->archived = true;
  EXPECT_EQ(wait(submit(VerifyRequest{back_up()})).error, Errc::ok);
  for (const std::string& pack : packs_of(protection().backup)) bucket().find(pack)->archived = true;
  EXPECT_EQ(wait(submit(VerifyRequest{back_up()})).error, Errc::ok);
}

TEST_F(BackupTrustTest, ABackupThatFillsTheRemoteLeavesNoPacks) {
  db().text = noise(10'000);
  bucket().capacity_bytes = 5000;  // for the nodes, but not for the data
  EXPECT_EQ(wait(submit(BackupRequest{.selection = {.all = true}})).error, Errc::no_space);
  EXPECT_TRUE(bucket().keys(repo::kChainsPrefix).empty());
}

TEST_F(BackupTrustTest, ARestoreThatDoesNotFitLeavesNoCopy) {
  const std::string backup = back_up();
  volumes_.restore_error = Errc::no_space;
  EXPECT_EQ(wait(submit(RestoreRequest{backup, {.name = "spare"}})).error, Errc::no_space);
  EXPECT_TRUE(volumes_.staged.empty());
}

}  // namespace
}  // namespace cairn::backup
