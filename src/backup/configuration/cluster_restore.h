// ClusterRestorer: restores all that a remote has of one cluster: users and keys, volumes, file systems and replicated
// buckets, and then the targets, exports and shares that serve them. It overwrites nothing. `admin` implements it,
// because the configuration includes records of the gateways.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "backup/driver.h"

namespace cairn::backup {

struct ClusterRestoreRequest {
  Id128 cluster{};             // zero: the only one in the repository, not counting this one if there is another
  int64_t before_unix_ns = 0;  // use the newest snapshots up to this time; 0: no limit
  std::map<std::string, std::string> pools{};  // old name to new name; others as in RestoreTarget
  bool configuration_only = false;
  bool dry_run = false;
};

// One line of a job's report.
struct JobItem {
  std::string kind{};  // "volume", "file_system", "configuration", "bucket", "user", ...
  std::string name{};
  std::string backup{};  // its id
  std::string state{};   // "planned", "done", "skipped" or "failed"
  std::string message{};
};

class ClusterRestorer {
 public:
  // The pointers outlive the call.
  struct Run {
    ClusterRestoreRequest request{};
    std::string remote{};
    Repository* repository = nullptr;
    Drivers drivers{};
    StateCell* checkpoint = nullptr;
    std::vector<JobItem>* items = nullptr;  // appended to as the work proceeds
    Work work{};
    int64_t as_of_unix_ns = 0;  // with which the repository was opened
  };

  virtual ~ClusterRestorer() = default;
  // Resumes from the checkpoint. Continues after an item has failed, and then returns an error.
  virtual Task<Result<void>> restore(Run run) = 0;
  // Removes the staged copies of a cancelled run. `repository` is null.
  virtual Task<Result<void>> discard(Run run) = 0;
};

}  // namespace cairn::backup
