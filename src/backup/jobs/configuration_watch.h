// ConfigurationWatch: backs up the configuration when the saved one would not lead a restore to all replicated objects.
//
// It polls, because any gateway can change a replication rule. A deletion starts no backup, since it may be the mistake
// that a restore is to undo.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "backup/jobs/manager_state.h"

namespace cairn::backup {

class ConfigurationWatch {
 public:
  explicit ConfigurationWatch(ManagerState& state) : state_(state) {}

  // Updates ManagerState::outdated_configurations. Calls must not overlap.
  Task<Result<void>> compare(std::vector<remote::Remote> remotes);
  // The caller must queue these.
  std::vector<JobRecord> take_due_jobs(const std::vector<remote::Remote>& remotes);

 private:
  struct Saved {
    std::string backup{};  // the last one that could be read
    std::set<std::string> prerequisites{};
    std::string replacing{};  // the backup for which the last job was queued
    Time next_job{};          // for that backup
  };

  // Empty: there is none.
  std::string newest_backup(const remote::Remote& remote) const;
  Task<Result<void>> read(Driver& driver, remote::Remote remote, std::string backup);
  bool may_back_up(const std::string& remote) const;

  ManagerState& state_;
  std::map<Id128, Saved> saved_;  // by remote
};

}  // namespace cairn::backup
