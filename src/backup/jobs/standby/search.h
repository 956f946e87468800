// StandbySearch: finds the backup that a standby should have, and keeps the job's findings up to date.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "backup/jobs/job_run.h"
#include "backup/jobs/standby/group.h"
#include "backup/jobs/standby/watch.h"

namespace cairn::backup {

class StandbySearch {
 public:
  explicit StandbySearch(JobRun& run) : run_(run), job_(run.job) {}

  // Never older than the applied backup.
  Task<Result<std::string>> find_newest(CancelToken cancel);
  // Errors: corrupt, if the last search could not read a backup that may be newer.
  Result<void> check_readable() const;
  // Some findings depend on the applied backup, so this follows each update.
  void update_warnings();

  // Empty unless the last search found the group of that instant.
  CompleteGroup applied_group() const;
  int64_t group_incomplete_since_unix_ns() const { return group_.waiting_since_unix_ns; }
  // The error of an earlier backup, whose snapshot may be newer.
  const std::string& skipped_manifest() const { return skipped_manifest_; }
  const StandbyWatch& watch() const { return watch_; }

 private:
  // A promotion reads the remote itself.
  Task<Result<BackupListing>> list_shared(Repository& repository, std::string chain, size_t newest, CancelToken cancel);
  Task<Result<BackupListing>> list_head(Repository& repository, std::string chain, CancelToken cancel);
  Result<void> note_removal(const std::optional<BackupInfo>& newest, const std::vector<uint64_t>& tombstones);
  bool supersedes_applied(const BackupInfo& info) const;
  Task<Result<void>> search_group(Repository& repository, BackupInfo newest, GroupSearch search);

  JobRun& run_;
  JobRecord& job_;
  CompleteGroup group_;
  std::string searched_backup_;  // the source's newest one when `group_` was found
  Time next_group_search_;
  std::string unreadable_head_;
  std::string skipped_manifest_;
  std::map<std::string, Id128> other_chains_;  // their sources; zero for another kind or cluster
  bool has_all_heads_ = false;                 // `watch_` has seen every chain
  StandbyWatch watch_{job_};
};

}  // namespace cairn::backup
