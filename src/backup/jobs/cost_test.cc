// The work of a job grows no faster than the number of its sources.
#include <numeric>
#include <string>

#include "backup/schedules/snapshot_set.h"
#include "backup/testing/manager_fixture.h"

namespace cairn::backup {
namespace {

class BackupCostTest : public BackupManagerTest {
 protected:
  void grow_to(size_t count) {
    while (volumes_.items.size() < count) volumes_.add("v" + std::to_string(volumes_.items.size()), "text");
  }
  uint64_t requests() { return std::reduce(server_.counters().calls.begin(), server_.counters().calls.end()); }

  // The requests of each command, for a group of that size.
  std::map<std::string, uint64_t> measure(size_t count) {
    grow_to(count);
    std::map<std::string, uint64_t> costs;
    uint64_t before = requests();
    const auto note = [&](const char* command) { costs[command] = requests() - std::exchange(before, requests()); };
    Job job;
    for (int i = 0; i < 3; ++i) job = wait(call(&BackupManager::run_schedule, "s")->id);
    EXPECT_EQ(job.state, JobState::done) << job.error_message;
    note("schedule run");
    wait(submit(BackupRequest{.selection = {.all = true}, .group = true}));
    note("backup create");
    wait(submit(PruneRequest()));
    note("backup prune");
    for (const JobItem& item : job.items) wait(submit(VerifyRequest{item.backup}));
    note("backup verify");
    leader_ ^= 1;
    loop_.run_for(seconds(5));
    note("the periodic check");
    std::vector<Id128> standbys;
    standbys.reserve(job.items.size());
    for (const JobItem& item : job.items)
      standbys.push_back(submit(RestoreRequest{item.backup, {.name = item.name + "-copy"}, true}));
    loop_.run_for(seconds(5));
    note("standbys");
    for (const Id128 id : standbys) EXPECT_TRUE(call(&BackupManager::cancel, id));
    loop_.run_for(seconds(60));
    return costs;
  }
};

TEST_F(BackupCostTest, TenTimesTheVolumesTakeAboutTenTimesTheRequests) {
  Schedule paused = schedule("far");
  paused.paused = paused.group = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, paused));
  const auto small = measure(4);
  for (const auto& [command, cost] : measure(40)) EXPECT_LE(cost, small.at(command) * 15) << command;
}

TEST_F(BackupCostTest, AGroupThatIsTooLargeIsRefusedOrSplit) {
  Schedule grouped = schedule("");
  grouped.group = true;
  ASSERT_TRUE(call(&BackupManager::create_schedule, grouped));
  loop_.run_for(seconds(2));
  volumes_.max_group = SnapshotSet::kMaxGroupVolumes;
  grow_to(SnapshotSet::kMaxGroupVolumes + 1);
  EXPECT_EQ(wait(call(&BackupManager::run_schedule, "s")->id).error, Errc::too_large);
  EXPECT_EQ(volumes_.items.at("v1000").snapshots.size(), 1U);
  grouped.name = "other";
  EXPECT_EQ(call(&BackupManager::create_schedule, grouped).code(), Errc::too_large);
}

TEST_F(BackupCostTest, ARunWaitsForAllFileSystemsAtOnce) {
  loop_.run([&] { return manager().stop(); });
  managers_[0] = BackupManager::create({environment_, client_, factory_, [] { return true; }});
  volumes_.kind = SourceKind::file_system;
  volumes_.snapshot_delay = seconds(10);
  grow_to(20);
  manager().start({{SourceKind::file_system, &volumes_}}, nullptr);
  ASSERT_TRUE(call(&BackupManager::create_schedule, schedule("")));
  loop_.run_for(seconds(15));
  for (const auto& [name, item] : volumes_.items) EXPECT_EQ(item.snapshots.size(), 1U) << name;
}

}  // namespace
}  // namespace cairn::backup
