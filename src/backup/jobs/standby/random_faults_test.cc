// The standbys of a group of two volumes, under seeded faults. Whatever they don't report must be right.
#include <fmt/format.h>

#include <cstdlib>
#include <map>
#include <ranges>
#include <vector>

#include "backup/repository/layout.h"
#include "backup/testing/manager_fixture.h"

namespace cairn::backup {
namespace {

class StandbyRandomFaultsTest : public BackupManagerTest, public ::testing::WithParamInterface<uint64_t> {
 protected:
  // The backups of one instant that the remote has, by volume. The text of both volumes is its index.
  using Instant = std::array<std::string, 2>;

  struct Standby {
    Id128 job{};
    std::string name{};
    size_t instant = 0;
    bool is_promoted = false;
    bool was_refused = false;
  };

  void SetUp() override {
    BackupManagerTest::SetUp();
    volumes_.add("wal", "");
    back_up_group(false);
    for (size_t volume = 0; volume < standbys_.size(); ++volume) {
      const std::string name = "copy" + std::to_string(volume);
      standbys_[volume] = {wait(submit(RestoreRequest{instants_[0][volume], {.name = name}, true})).id, name};
    }
    loop_.run_for(seconds(2));
  }

  void back_up_group(bool interrupted) {
    server_.options().reachable = true;
    db().text = volumes_.items.at("wal").text = std::to_string(instants_.size());
    const Duration usual = std::exchange(volumes_.delay, seconds(10));
    const Id128 job = submit(BackupRequest{.selection = {.volumes = {"db", "wal"}}, .group = true});
    loop_.run_for(seconds(15));
    if (interrupted) (void)call(&BackupManager::cancel, job);
    volumes_.delay = usual;
    Instant& instant = instants_.emplace_back();
    for (const JobItem& item : wait(job).items) {
      if (item.name == "db" || item.name == "wal") instant[item.name == "wal"] = item.backup;
      if (!item.backup.empty()) instant_of_[item.backup] = instants_.size() - 1;
    }
  }

  void lose_last_manifest(size_t volume) {
    for (Instant& instant : std::views::reverse(instants_)) {
      if (instant[volume].empty()) continue;
      server_.bucket("far").lose(repo::BackupId::parse(std::exchange(instant[volume], ""))->manifest_name());
      return;
    }
  }

  void lose_packs(size_t volume) {
    const std::string& backup = instants_.back()[volume];
    if (backup.empty()) return;
    remote::FakeBucket& bucket = server_.bucket("far");
    for (const std::string& key : bucket.keys(repo::packs_prefix(repo::chain_of(backup)))) bucket.lose(key);
  }

  void promote(size_t volume) {
    Standby& standby = standbys_[volume];
    if (standby.is_promoted) return;
    ASSERT_TRUE(call(&BackupManager::promote, standby.job));
    const Job job = wait(standby.job);
    const bool is_confirmed = std::exchange(standby.was_refused, true);
    if (job.state != JobState::done) return;
    standby.is_promoted = true;
    const JobItem& report = job.items.at(0);
    SCOPED_TRACE(report.message);
    ASSERT_GE(instant_of_.at(report.backup), standby.instant);
    standby.instant = instant_of_.at(report.backup);
    EXPECT_EQ(volumes_.items.at(standby.name).text, std::to_string(standby.instant));
    if (const Standby& peer = standbys_[1 - volume]; peer.is_promoted && peer.instant != standby.instant) {
      EXPECT_TRUE(is_confirmed && report.message.contains("different instants"));
    }
    if (report.message.contains(";")) return;
    // Only its instant is reported, so the remote has the whole group, and nothing later of this volume.
    EXPECT_TRUE(is_complete(standby.instant));
    for (const Instant& later : std::views::drop(instants_, std::ptrdiff_t(standby.instant) + 1))
      EXPECT_EQ(later[volume], "");
  }

  // A standby without a warning has the last complete group.
  void check_at_rest() {
    loop_.run_for(seconds(400));
    for (Standby& standby : standbys_) {
      const Job job = *call(&BackupManager::job, standby.job);
      if (standby.is_promoted) continue;
      ASSERT_GE(instant_of_.at(job.items.at(0).backup), standby.instant);
      standby.instant = instant_of_.at(job.items.at(0).backup);
      if (job.error != Errc::ok || job.state != JobState::standby) continue;
      EXPECT_EQ(volumes_.staged.at(standby.job), std::to_string(standby.instant));
      for (size_t later = standby.instant + 1; later < instants_.size(); ++later) EXPECT_FALSE(is_complete(later));
    }
  }

  bool is_complete(size_t instant) const { return !instants_[instant][0].empty() && !instants_[instant][1].empty(); }

  std::vector<Instant> instants_;
  std::map<std::string, size_t> instant_of_;  // by backup
  std::array<Standby, 2> standbys_;
};

TEST_P(StandbyRandomFaultsTest, ReportEveryStaleCopy) {
  SeededRng rng(GetParam());
  std::string steps;
  for (int step = 0; step < 14 && !HasFailure(); ++step) {
    const size_t volume = rng.below(2);
    const uint64_t kind = rng.below(12);
    steps += fmt::format(" {}/{}", kind, volume);
    SCOPED_TRACE(steps);
    if (kind < 3) back_up_group(kind == 0);
    if (kind == 3) lose_last_manifest(volume);
    if (kind == 4) lose_packs(volume);
    if (kind == 5) server_.options().reachable = !server_.options().reachable;
    if (kind == 6) leader_ = 1 - leader_;
    if (kind == 7) volumes_.restore_error = volumes_.restore_error == Errc::ok ? Errc::no_space : Errc::ok;
    if (kind == 8) volumes_.delay_after_restore = seconds(int64_t(rng.below(30)));
    if (kind == 9) volumes_.staged.erase(standbys_[volume].job);
    if (kind == 10) check_at_rest();
    if (kind == 11) promote(volume);
    loop_.run_for(seconds(int64_t(5 + rng.below(60))));
  }
  SCOPED_TRACE(steps);
  for (const size_t volume : {0U, 1U, 0U, 1U}) promote(volume);
}

uint64_t count_standby_seeds() { return std::getenv("CAIRN_TEST_FULL") != nullptr ? 2000 : 100; }

INSTANTIATE_TEST_SUITE_P(Seeds, StandbyRandomFaultsTest, ::testing::Range<uint64_t>(0, count_standby_seeds()));

}  // namespace
}  // namespace cairn::backup
