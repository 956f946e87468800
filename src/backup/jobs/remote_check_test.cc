#include <utility>

#include "backup/repository/layout.h"
#include "backup/testing/manager_fixture.h"

namespace cairn::backup {
namespace {

class BackupRemoteCheckTest : public BackupManagerTest {
 protected:
  std::string alarms_after_check() {
    loop_.run_for(seconds(15));
    return alarms();
  }
};

TEST_F(BackupRemoteCheckTest, AnOutageWarnsUntilACheckSucceeds) {
  back_up();
  server_.options().reachable = false;
  wait(submit(BackupRequest{.selection = {.all = true}}));
  EXPECT_EQ(alarms_after_check(), "backup_remote_failed");
  EXPECT_TRUE(protection().last_error.contains("unreachable"));
  server_.options().reachable = true;
  loop_.run_for(seconds(300));
  EXPECT_EQ(alarms_after_check(), "");
}

TEST_F(BackupRemoteCheckTest, ARemoteThatRefusesWritesWarnsUntilItTakesThem) {
  using Server = remote::FakeServer;
  back_up();
  server_.set_fault_hook([](Server::Operation operation, const std::string& /*key*/) {
    return operation == Server::Operation::put ? Server::Fault::refuse : Server::Fault::none;
  });
  managers_.at(leader_)->suspect_remote("far");
  loop_.run_for(seconds(700));
  EXPECT_EQ(alarms(), "backup_remote_failed");
  server_.set_fault_hook({});
  loop_.run_for(seconds(700));
  EXPECT_EQ(alarms(), "");
}

TEST_F(BackupRemoteCheckTest, ABackupThatMissesPacksSaysSo) {
  back_up();
  std::erase_if(server_.bucket("far").objects, [](const auto& object) { return object.first.contains("/packs/"); });
  const Job job = wait(submit(BackupRequest{.selection = {.all = true}}));
  EXPECT_EQ(job.items.at(0).state, "done");
  EXPECT_TRUE(job.items.at(0).message.contains("earlier backups")) << job.items.at(0).message;
}

TEST_F(BackupRemoteCheckTest, RefusedCredentialsAreNoDamage) {
  const std::string backup = back_up();
  const std::string secret = std::exchange(server_.options().secret_key, "changed");
  wait(submit(VerifyRequest{backup}));
  EXPECT_EQ(alarms_after_check(), "backup_unverified backup_remote_failed");
  EXPECT_TRUE(protection().failing);
  server_.options().secret_key = secret;
  const std::string newest = back_up();
  EXPECT_EQ(alarms_after_check(), "backup_unverified");
  wait(submit(VerifyRequest{newest}));
  EXPECT_EQ(alarms_after_check(), "");
}

TEST_F(BackupRemoteCheckTest, TheArchivedManifestOfADeletedVolumeWarns) {
  volumes_.add("web", "pages");
  const std::string backup = wait(submit(BackupRequest{.selection = {.all = true}})).items.at(1).backup;
  volumes_.items.erase("web");
  server_.bucket("far").find(repo::BackupId::parse(backup)->manifest_name())->archived = true;
  leader_ = 1;
  back_up();
  EXPECT_EQ(alarms_after_check(), "backup_remote_failed");
}

TEST_F(BackupRemoteCheckTest, ACorruptAbandonedChainWarnsUntilItIsDeleted) {
  const std::string first = back_up();
  server_.bucket("far").lose(repo::BackupId::parse(back_up())->manifest_name());
  server_.bucket("far").corrupt(repo::BackupId::parse(first)->manifest_name(), 0);
  back_up();
  EXPECT_EQ(alarms_after_check(), "backup_remote_failed");
  EXPECT_TRUE(protection().last_error.contains("--foreign-chain"));
  wait(submit(PruneRequest{.foreign_chain = first.substr(0, 16)}));
  EXPECT_EQ(alarms_after_check(), "");
}

TEST_F(BackupRemoteCheckTest, AnErrorOutlastsTheTerm) {
  back_up();
  server_.options().reachable = false;
  wait(submit(BackupRequest{.selection = {.all = true}}));
  server_.options().latency_max = seconds(100'000);
  leader_ = 1;
  EXPECT_EQ(alarms_after_check(), "backup_remote_failed");
}

TEST_F(BackupRemoteCheckTest, TheLostBackupOfADeletedVolumeWarnsUntilItIsRemoved) {
  volumes_.add("web", "pages");
  const std::string backup = wait(submit(BackupRequest{.selection = {.all = true}})).items.at(1).backup;
  volumes_.items.erase("web");
  server_.bucket("far").lose(repo::BackupId::parse(backup)->manifest_name());
  wait(submit(VerifyRequest{backup}));
  wait(submit(PruneRequest()));
  EXPECT_EQ(alarms_after_check(), "backup_remote_failed");
  EXPECT_EQ(wait(submit(PruneRequest{backup})).state, JobState::done);
  EXPECT_EQ(alarms_after_check(), "");
}

TEST_F(BackupRemoteCheckTest, AnUnfinishedVerificationStopsRetentionOfItsGroup) {
  volumes_.add("wal", "log");
  Schedule paused = schedule("far");
  paused.paused = paused.group = true;
  paused.interval_seconds = 100'000;
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  const auto run = [&] { return wait(call(&BackupManager::run_schedule, "s")->id); };
  run();
  const Job second = run();
  server_.set_fault_hook([this](remote::FakeServer::Operation /*operation*/, const std::string& key) {
    if (key.contains("/packs/")) server_.options().reachable = false;
    return remote::FakeServer::Fault::none;
  });
  EXPECT_EQ(wait(submit(VerifyRequest{second.items.at(0).backup})).error, Errc::unavailable);
  server_.set_fault_hook({});
  server_.options().reachable = true;
  leader_ = 1;
  EXPECT_EQ(alarms_after_check(), "backup_unverified");

  paused.keep.last = 1;
  ASSERT_TRUE(call(&BackupManager::update_schedule, paused));
  for (const bool full : {true, false}) {
    server_.bucket("far").capacity_bytes = full ? 0 : UINT64_MAX;
    EXPECT_EQ(run().error, full ? Errc::no_space : Errc::ok);
    for (const JobItem& item : second.items) EXPECT_EQ(count_backups(item.backup), full ? 2U : 1U);
    EXPECT_EQ(alarms_after_check(), full ? "backup_failed backup_unverified backup_remote_failed" : "");
  }
}

}  // namespace
}  // namespace cairn::backup
