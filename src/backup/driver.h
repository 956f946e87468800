// Driver: how one kind of source is snapshotted, written to a tree and restored from it. Drivers know nothing of
// remotes or schedules. Calls for different sources overlap, and every call may be repeated after a failover.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "backup/repository/repository.h"
#include "backup/state_cell.h"
#include "backup/types.h"
#include "reactor/cancel.h"

namespace cairn::backup {

// The pointers in this header outlive the call that gets them.
struct Work {
  Id128 job{};  // the same after a failover; it names temporary volumes and file systems
  Progress* progress = nullptr;
  CancelToken cancel{};
  // For a capture of the configuration that has no base: the last backup, perhaps of another chain. May be null.
  OpenBackup* previous = nullptr;
};

// For the members of BackupInfo with these names.
struct Captured {
  std::string attributes{};  // at most 8 KiB
  uint64_t size_bytes = 0;
  uint64_t files = 0;
  bool has_default_access = false;  // The source has the target or the exports that a new one has.
};

struct RestoreTarget {
  std::string name{};
  std::string pool{};  // empty: the pool with the original's name if it is suitable, else the default pool
  // Of a file system: only these files and directories, with their parents. Empty: all.
  std::vector<std::string> paths{};
  // Not empty: `name` is an existing file system, in which this new directory receives the files.
  std::string directory{};
  bool attach = true;  // as for a new volume or file system; false: no target and no export
};

struct Restore {
  OpenBackup* backup = nullptr;
  RestoreTarget target{};
  StateCell* checkpoint = nullptr;  // the driver's; empty at the first attempt for this backup
  // For a standby: the staged copy has an earlier backup. `previous` is null if that cannot be read any more, or if an
  // update was abandoned; then all content is replaced.
  bool update = false;
  OpenBackup* previous = nullptr;
};

class Driver {
 public:
  virtual ~Driver() = default;

  // Without temporary and staged ones. Includes those that are unavailable now.
  virtual Task<Result<std::vector<Source>>> list(CancelToken cancel) = 0;
  // In the order in which they were taken, whatever their dates.
  virtual Task<Result<std::vector<Snapshot>>> snapshots(Source source, CancelToken cancel) = 0;
  // Returns one complete snapshot for each source, in their order. Volumes share one instant. An existing snapshot with
  // this name and these labels is returned. Errors: already_exists, if it has other labels.
  virtual Task<Result<std::vector<Snapshot>>> snapshot(std::vector<Source> sources, std::string name,
                                                       ResourceLabels labels, CancelToken cancel) = 0;
  // Succeeds if it is gone. Errors: condition_failed, if it is held.
  virtual Task<Result<void>> remove_snapshot(Source source, std::string name, CancelToken cancel) = 0;
  // Afterwards `holder`, the name of a remote, holds exactly those of these snapshots that exist. A held snapshot can
  // be removed only together with its source.
  virtual Task<Result<void>> hold(Source source, std::string holder, std::set<std::string> names,
                                  CancelToken cancel) = 0;

  // Edits the tree until it equals the snapshot. Does not rely on holds: it compares everything if the base is gone or
  // unusable, and fails if a snapshot that it uses disappears meanwhile, or if data of the snapshot is lost.
  virtual Task<Result<Captured>> capture(Source source, Snapshot snapshot, Upload upload, Work work) = 0;
  // Of the configuration: an opaque entry for each setting that a restore needs to pull the replicated objects. Reads
  // the backup `saved`, or the cluster if that is null.
  virtual Task<Result<std::set<std::string>>> pull_prerequisites(TreeReader* /*saved*/, CancelToken /*cancel*/) {
    co_return std::set<std::string>();
  }

  // Fills the job's staged copy, which clients cannot use, and makes it durable. Errors: already_exists, for the name.
  virtual Task<Result<void>> restore(Restore restore, Work work) = 0;
  // Whether the staged copy that restore() has completed must be filled again, as after a loss in its pool.
  virtual Task<Result<bool>> has_lost_copy(RestoreTarget target, Work work) = 0;
  // The backup whose content publish() would use. Empty: none.
  virtual Task<Result<std::string>> completed_backup(RestoreTarget target, Work work) = 0;
  // Gives the staged copy its name, with the content of the last restore() that completed. No write of a deposed leader
  // changes it afterwards. Needs no remote. Errors: condition_failed, if there is no such content.
  virtual Task<Result<void>> publish(RestoreTarget target, Work work) = 0;
  // Removes what the job has left unpublished, by capture() or restore().
  virtual Task<Result<void>> discard(RestoreTarget target, Work work) = 0;
};

using Drivers = std::map<SourceKind, Driver*>;

}  // namespace cairn::backup
