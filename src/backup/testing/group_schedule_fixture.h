// The fixture of tests with a paused schedule of a group, which they run by hand.
#pragma once

#include <algorithm>
#include <functional>
#include <string>

#include "backup/repository/layout.h"
#include "backup/testing/manager_fixture.h"

namespace cairn::backup {

class GroupScheduleTest : public BackupManagerTest {
 protected:
  void create(Retention keep) {
    volumes_.add("wal", "log");
    grouped_.group = grouped_.paused = true;
    grouped_.keep = keep;
    ASSERT_TRUE(call(&BackupManager::create_schedule, grouped_));
  }
  Job run() { return wait(call(&BackupManager::run_schedule, "s")->id); }

  void lose_packs(const std::string& backup) {
    for (const std::string& key : server_.bucket("far").keys()) {
      if (key.contains(backup.substr(0, 16) + "/packs/")) server_.bucket("far").lose(key);
    }
  }

  bool exists(const std::string& backup) {
    return loop_.run([&] { return repository_->open_backup(backup); }).has_value();
  }

  uint64_t uploaded_bytes(const std::string& backup) {
    return loop_.run([&] { return repository_->open_backup(backup); }).value().info.uploaded_bytes;
  }

  // Calls `action` before each request of that type whose key contains `part`.
  void on_request(remote::FakeServer::Operation type, const std::string& part, const std::function<void()>& action) {
    server_.set_fault_hook([=](remote::FakeServer::Operation operation, const std::string& key) {
      if (operation == type && key.contains(part)) action();
      return remote::FakeServer::Fault::none;
    });
  }

  // Only the first volume gets a backup.
  void run_partly() {
    volumes_.delay = seconds(10);
    const Id128 partial = call(&BackupManager::run_schedule, "s")->id;
    loop_.run_for(seconds(15));
    ASSERT_TRUE(call(&BackupManager::cancel, partial));
    ASSERT_EQ(wait(partial).state, JobState::cancelled);
  }

  void corrupt_manifest(const std::string& backup) {
    server_.bucket("far").corrupt(repo::BackupId::parse(backup)->manifest_name(), 0);
  }

  void add_configuration(ClusterRestorer* restorer = nullptr) {
    loop_.run([&] { return manager().stop(); });
    managers_[0] = BackupManager::create({environment_, client_, factory_, [] { return true; }});
    configuration_.kind = SourceKind::configuration;
    manager().start({{SourceKind::volume, &volumes_}, {SourceKind::configuration, &configuration_}}, restorer);
    repository_ = loop_.run([&] { return manager().open_repository("far", {}); }).value();
  }

  void expect_a_partial_run_displaces_nothing(Duration pause) {
    const Job complete = run();
    const auto count_kept = [&] {
      return std::ranges::count_if(complete.items, [&](const JobItem& item) {
        return loop_.run([&] { return repository_->open_backup(item.backup); }).has_value();
      });
    };
    run_partly();
    ASSERT_EQ(count_backups(complete.items.at(0).backup), 2U);
    for (const int kept : {2, 0}) {
      loop_.run_for(pause);
      EXPECT_EQ(run().state, JobState::done);
      EXPECT_EQ(count_kept(), kept);
    }
    for (const JobItem& item : complete.items) EXPECT_EQ(count_backups(item.backup), 2U);
  }

  Schedule grouped_ = schedule("far");
};

}  // namespace cairn::backup
