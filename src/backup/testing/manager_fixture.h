// The fixture of the backup manager's tests.
#pragma once

#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <string>

#include "backup/backup_manager.h"
#include "backup/testing/text_driver.h"
#include "client/testing/memory_client.h"
#include "mem/arena.h"
#include "remote/registry.h"
#include "remote/testing/fake_server.h"
#include "replica/testing/test_loop.h"

namespace cairn::backup {

// Two managers on one system group. The calendar starts 1 s into a slot of 100 s.
class BackupManagerTest : public ::testing::Test {
 protected:
  using Fault = client::MemoryClient::Fault;
  using Operation = client::MemoryClient::Operation;

  void SetUp() override {
    server_.options().epoch_unix_s = 1'780'000'000;
    server_.create_bucket("far");
    remote::Registry remotes(client_);
    const remote::Remote far{Id128{{9}}, remote::FakeServer::settings("far"), std::string(64, 'a')};
    ASSERT_TRUE(loop_.run([&] { return remotes.create(far, {}); }));
    volumes_.add("db", "one");
    configuration_.items["configuration"].text = "users";
    for (size_t i = 0; i < managers_.size(); ++i) {
      managers_[i] = BackupManager::create({environment_, client_, factory_, [this, i] { return leader_ == i; }});
      managers_[i]->start({{SourceKind::volume, &volumes_}}, nullptr);
    }
    repository_ = loop_.run([&] { return manager().open_repository("far", {.create = true}); }).value();
  }
  void TearDown() override {
    for (const auto& one : managers_) loop_.run([&] { return one->stop(); });
  }

  BackupManager& manager() { return *managers_[leader_]; }
  template <typename T, typename... Parameters, typename... Arguments>
  T call(Task<T> (BackupManager::*method)(Parameters...), Arguments... arguments) {
    return loop_.run(method, &manager(), arguments..., client::CallContext());
  }
  template <typename Request>
  Id128 submit(Request request) {
    return call(&BackupManager::submit, JobRequest{.remote = "far", .what = request}).value().id;
  }
  Job wait(Id128 id) {
    for (int i = 0; i < 1000; ++i) {
      loop_.run_for(milliseconds(200));
      if (auto job = call(&BackupManager::job, id); job && job->state >= JobState::standby) return *job;
    }
    ADD_FAILURE() << "the job does not end";
    return {};
  }
  std::string back_up() {
    const Job job = wait(submit(BackupRequest{.selection = {.volumes = {"db"}}}));
    EXPECT_EQ(job.state, JobState::done) << job.error_message;
    return job.items.at(0).backup;
  }
  static Schedule schedule(const std::string& remote) {
    return {.name = "s", .selection = {.all = true}, .interval_seconds = 100, .keep = {2, 0, 0, 0}, .remote = remote};
  }
  size_t count_backups(const std::string& of) {
    return loop_.run([&] { return repository_->list(of.substr(0, 16), 0); }).value().backups.size();
  }
  Protection protection() { return call(&BackupManager::protection).value().at(0); }
  std::string alarms() {
    (void)protection();
    std::string codes;
    for (const Alarm& alarm : manager().alarms()) codes += (codes.empty() ? "" : " ") + alarm.code;
    return codes;
  }
  TextDriver::Item& db() { return volumes_.items.at("db"); }

  replica::TestLoop loop_;
  replica::TestWallClock wall_{loop_};
  Registry metrics_;
  mem::Arena arena_ = *mem::Arena::create(4 * kMiB);
  mem::Pool pool_{loop_, metrics_, arena_.memory(), kMiB};
  client::MemoryClient client_{loop_, pool_};
  remote::FakeServer server_{loop_};
  remote::FakeFactory factory_{server_, loop_};
  InlineExecutor executor_{loop_};
  Environment environment_{
      loop_, wall_, loop_.rng(), executor_, {.pack_bytes = 128 * kKiB, .prune_grace = seconds(600)}};
  TextDriver volumes_{loop_, wall_};
  TextDriver configuration_{loop_, wall_};
  size_t leader_ = 0;
  std::array<std::unique_ptr<BackupManager>, 2> managers_;
  std::unique_ptr<Repository> repository_;
};

}  // namespace cairn::backup
