// RestoreRun: the state that the steps of one attempt share.
//
// Invariants:
// - A step only adds what is missing, so it can be repeated, also by a deposed leader.
// - No saved permission is applied to a volume, file system or bucket that merely has the same name.
// - A dry run changes nothing, not even the checkpoint.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "restore/archive.h"
#include "restore/backup_choice.h"
#include "restore/checkpoint.h"
#include "restore/records.h"
#include "restore/report.h"
#include "restore/services.h"

namespace cairn::restore {

// For the exports, shares and targets of a source that no restore of everything has made.
inline constexpr const char* kByHandAdvice =
    "for data that you promote or restore by hand under its old name, restore again with --configuration-only";

// A restored bucket that is yet to get its objects, and then its lifecycle rules.
struct BucketPull {
  std::string bucket{};
  Id128 id{};
  std::string remote{};
  std::vector<object::LifecycleRule> lifecycle{};
  std::string sample{};  // see replica_sample.h
  std::optional<SavedObjectCount> count{};
  bool expects_versions = false;
  bool running = false;
};

class RestoreRun {
 public:
  RestoreRun(const Services& node, const backup::ClusterRestorer::Run& its_job)
      : services(node.for_job(its_job.work.cancel)), job(its_job), report(*job.items, job.request.dry_run) {}

  bool is_dry() const { return job.request.dry_run; }
  bool has_date_limit() const { return job.request.before_unix_ns != 0 || job.as_of_unix_ns != 0; }
  // Empty: the request does not map it.
  std::string mapped_pool(const std::string& pool) const;

  Task<Result<void>> load_checkpoint();
  Task<Result<void>> store_checkpoint();
  // About Checkpoint::restored. `name` must tell the item from all others of its kind.
  bool has_restored(std::string_view kind, std::string_view name) const;
  bool remembers_all() const;
  void set_restored(std::string_view kind, std::string_view name, bool restored = true);
  // An error: the job was cancelled or has lost its leadership, and the attempt must end.
  Result<void> may_continue() const;
  // Reports the item, yields, and returns may_continue().
  Task<Result<void>> finish(backup::JobItem item, Result<Outcome> outcome);
  // Calls `restore` and finish() for each record.
  using RestoreRecord = Task<Result<Outcome>> (*)(RestoreRun&, const std::string& name, const std::string& record);
  Task<Result<void>> restore_each(Section section, const char* kind, RestoreRecord restore);

  const Services services;
  const backup::ClusterRestorer::Run& job;
  Report report;
  Checkpoint checkpoint;
  Archive archive;
  std::string archive_chain;
  std::set<std::string> missing_users;  // saved users that are absent here, or whose name another user has
  // The same for groups and named policies, each as "group 'NAME'".
  std::map<identity::Id, std::string> missing_rights;
  std::map<identity::Id, std::string> incomplete_providers;  // each with its first missing user or group
  std::map<SourceKey, Id128> local_ids;                      // of the saved sources that are here; zero if only planned
  std::set<Id128> unshared;  // the saved ids of SMB-only file systems that got none of their shares
  std::map<std::string, uint64_t> planned_bytes;  // of a dry run's volumes and file systems, by pool
  std::vector<BucketPull> pulls;
  std::map<SourceKey, backup::JobItem> copies;  // the sources that are reported as restored
  const uint64_t first_epoch = services.client.epoch();

 private:
  Result<void> last_store_;
};

// The steps, in their order. They report the failures of items, and return an error only if the attempt must end.
Task<Result<void>> restore_accounts(RestoreRun& run);
Task<Result<void>> restore_smb_accounts(RestoreRun& run);
Task<Result<void>> restore_remotes(RestoreRun& run);
Task<Result<void>> restore_buckets(RestoreRun& run);
Task<Result<void>> restore_sources(RestoreRun& run, ChosenBackups backups);
Task<Result<void>> restore_targets(RestoreRun& run);
Task<Result<void>> restore_shares(RestoreRun& run);
Task<Result<void>> restore_exports(RestoreRun& run);
Task<Result<void>> restore_schedules(RestoreRun& run);
Task<Result<void>> restore_objects(RestoreRun& run, backup::Tuning tuning);
Task<Result<void>> recheck_sources(RestoreRun& run);

// After any attempt, also a cancelled one.
void report_unfinished_buckets(RestoreRun& run);
Task<Result<void>> discard_staged_copies(RestoreRun& run);
// After the job has been cancelled.
Task<Result<void>> cancel_pulls(RestoreRun& run);

}  // namespace cairn::restore
