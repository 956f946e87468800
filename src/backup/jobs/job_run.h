// JobRun: an unfinished job in this term, and the steps of each type of job. A step can be repeated after any failure.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "backup/jobs/group_census.h"
#include "backup/jobs/manager_state.h"

namespace cairn::backup {

// What one attempt of a backup job knows across its chains.
struct RetentionState {
  std::set<Id128> sources;  // that the job selects
  // The groups that have a member's last backup from before a loss. None: unknown, so retention keeps all groups.
  std::optional<std::set<std::string>> groups_before_loss;
  // Read once for many chains, because a removal from one makes its group look incomplete to the next.
  std::optional<Result<GroupCensus>> census;
  uint64_t damage_count = 0;                      // ManagerState's, before the census
  std::map<std::string, int64_t> kept_snapshots;  // the names and times of the sources' backups that stay
  bool has_all_kept_snapshots = false;
  bool has_skipped_removals = false;  // so `kept_snapshots` is incomplete
  bool has_listed_chains = false;
};

class JobRun {
 public:
  JobRun(ManagerState& manager, JobRecord& record, NamedLocks& slots);

  // Ends with the term, or when a user cancels the job.
  CancelToken token() { return cancel_; }
  // Also ends when a standby is promoted.
  CancelToken idle_token() { return wake_; }
  void cancel();
  void wake() { wake_.cancel(); }
  Work work() { return {.job = job.id, .progress = &job.progress, .cancel = token()}; }

  // Waits until few enough jobs run, and marks this one as running.
  Task<Result<NamedLocks::Guard>> begin() { return begin(token()); }
  Task<Result<NamedLocks::Guard>> begin(CancelToken cancel);
  // Sets `remote` and `unreachable`.
  Task<Result<std::unique_ptr<Repository>>> connect(CancelToken cancel);
  // Errors: unavailable, so that the job is repeated, if the remote no longer has this URL.
  Task<Result<void>> check_remote_url(std::string url);
  // The job with a bounded report.
  kv::Mutation mutation() const;
  Task<Result<void>> save() { return state.store.write({mutation()}); }

  ManagerState& state;
  JobRecord& job;
  remote::Remote remote;
  bool has_connected = false;
  bool unreachable = false;  // every connect() has failed
  Progress counted;          // the part of the progress that the metrics have
  RetentionState retention;

 private:
  NamedLocks& slots_;
  CancelSource cancel_;
  CancelSource wake_;
  CancelCallback term_end_;
};

// Keeps the order, prefers failures, and says how many it has left out.
std::vector<JobItem> bounded_job_items(const std::vector<JobItem>& items);

Task<Result<void>> run_job(JobRun& run, BackupRequest request);
Task<Result<void>> run_job(JobRun& run, RestoreRequest request);
Task<Result<void>> run_job(JobRun& run, ClusterRestoreRequest request);
Task<Result<void>> run_job(JobRun& run, VerifyRequest request);
Task<Result<void>> run_job(JobRun& run, PruneRequest request);

// These remove what an unsuccessful job has left. They need no remote, and only the end of the term interrupts them.
Task<Result<void>> discard_backup_job(JobRun& run);
Task<Result<void>> discard_restore_job(JobRun& run);

// Adds the damage to the job's report, and records the result with the source's copy. Errors: corrupt, for damage.
Task<Result<void>> verify_for_job(JobRun& run, Repository& repository, std::string backup);
// Reads the next share of the copy's newest backup, so that the schedule's runs read all of it in a week.
Task<Result<void>> read_back_share(JobRun& run, Repository& repository, CopyRecord copy, uint64_t interval_seconds);
// Records the result of reading a backup with the source's copy, and returns it.
Task<Result<void>> record_backup_check(JobRun& run, std::string backup, Result<void> result);

}  // namespace cairn::backup
