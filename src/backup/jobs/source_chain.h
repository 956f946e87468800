// SourceChain: one job's changes to the chain of one source, and to the CopyRecord that mirrors it.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "backup/jobs/job_run.h"

namespace cairn::backup {

class SourceChain {
 public:
  // Which backups retention may count and remove.
  enum class Expiry : uint8_t { none, until_last_success, all };

  SourceChain(JobRun& run, Repository& repository, const Source& source);

  // For a job that has its whole group: neither an upload with other members nor a later backup replaces this one.
  void regroup() { regroups_ = true; }
  const CopyRecord& copy() const { return copy_; }

  // Each locks, opens and closes the chain. An instance serves one call.
  //
  // Sets `info.id` once the backup is committed, even if the removal of older ones then fails.
  Task<Result<void>> back_up(BackupInfo& info, bool full, Expiry expiry);
  Task<Result<void>> remove_expired(Expiry expiry);
  // First removes `backup`, unless that is empty.
  Task<Result<void>> prune(std::string backup);
  // See Chain::make_room().
  Task<Result<void>> make_room();

 private:
  Task<Result<void>> with_chain(std::function<Task<Result<void>>()> step);
  Task<Result<void>> open_and_run(const std::function<Task<Result<void>>()>& step);
  Task<Result<void>> upload_and_expire(BackupInfo& info, bool full);
  Task<Result<std::optional<BackupInfo>>> find_earlier_upload(const BackupInfo& info);
  bool has_group_of(const BackupInfo& earlier, const BackupInfo& info) const;
  bool is_committed(const BackupInfo& info) const;
  Task<Result<Upload>> begin_upload(Snapshot snapshot, bool full);
  Task<Result<BackupInfo>> upload(BackupInfo info, bool full);
  Task<Result<void>> expire();
  Task<Result<void>> remove_and_prune(std::string backup);
  Task<Result<void>> prune_packs(bool remote_is_full = false);
  Task<Result<bool>> has_packs(std::string backup);
  Task<Result<std::optional<BackupInfo>>> find_replacement(std::string backup);

  JobRun& run_;
  ManagerState& state_;
  Repository& repository_;
  CopyRecord& copy_;
  FencedCell cell_;
  std::unique_ptr<Chain> chain_;
  Expiry expiry_ = Expiry::all;
  bool regroups_ = false;
};

// Lets the remote hold only `base`, and removes the other snapshots that were taken for manual backups to it, unless a
// job other than `job` needs them. The caller has the chain's lock. Succeeds if the source is gone.
Task<Result<void>> release_backup_snapshots(ManagerState& state, Source source, std::string remote, std::string base,
                                            Id128 job);

}  // namespace cairn::backup
