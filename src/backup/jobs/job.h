// A job is long work that is recorded in the system group, and continues after a restart or failover.
#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "backup/configuration/cluster_restore.h"
#include "backup/driver.h"
#include "backup/schedules/schedule.h"

namespace cairn::backup {

// Backs up the selection, and then the configuration.
struct BackupRequest {
  Selection selection{};
  std::string snapshot{};  // an existing one; empty: take one now
  bool group = false;
  bool full = false;
  bool accept_rollback = false;  // supersede backups that are newer than the recovered cluster
};

struct RestoreRequest {
  std::string backup{};
  RestoreTarget target{};
  bool standby = false;  // apply each later backup of the source, until the job is promoted
};

struct VerifyRequest {
  std::string backup{};
};

// Removes a backup of this cluster, or a whole chain that it does not own, and prunes. With neither, it only prunes.
struct PruneRequest {
  std::string backup{};
  std::string foreign_chain{};
};

struct JobRequest {
  std::string remote{};       // empty only for a run of a schedule without one
  int64_t as_of_unix_ns = 0;  // see Repository::Options
  std::variant<BackupRequest, RestoreRequest, ClusterRestoreRequest, VerifyRequest, PruneRequest> what{};
};

enum class JobState : uint8_t { queued, running, standby, done, failed, cancelled };
constexpr JobState last_value(JobState /*state*/) { return JobState::cancelled; }

struct Job {
  Id128 id{};
  JobRequest request{};
  std::string schedule{};  // that started it
  JobState state = JobState::queued;
  Progress progress{};
  // A bounded report that prefers failures. Of a backup: the sources, then the configuration. Of a verification: the
  // damage. Of a standby: the backup that it has applied.
  std::vector<JobItem> items{};
  Errc error = Errc::ok;
  std::string error_message{};
  int64_t created_unix_ns = 0;
  int64_t finished_unix_ns = 0;
};

}  // namespace cairn::backup
