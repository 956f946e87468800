// Chooses the backups from which a whole cluster is restored.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "backup/repository/repository.h"

namespace cairn::restore {

using SourceKey = std::pair<backup::SourceKind, Id128>;

struct ChosenBackup {
  std::string id{};
  std::string source_name{};
  int64_t snapshot_unix_ns = 0;
  std::string warning{};
  bool newer_than_configuration = false;
  std::string chain{};
  std::string group_error{};   // a newer backup is passed over, or its group is restored to several instants
  int64_t newest_unix_ns = 0;  // of the source's snapshots, chosen or not
  uint64_t data_bytes = 0;
};
using ChosenBackups = std::map<SourceKey, ChosenBackup>;

// The newest snapshot of each source. If that belongs to an incomplete group, the newest complete group is preferred,
// provided that it has one of the missing volumes.
ChosenBackups choose_newest(std::vector<backup::BackupInfo> backups);

// Zero means no limit.
struct BackupLimits {
  Id128 cluster{};  // or its first 8 digits, padded with zeros
  int64_t snapshot_unix_ns = 0;
  int64_t completed_unix_ns = 0;
};

struct BackupChoice {
  BackupLimits limits{};  // with which a later call makes the same choice, although backups were added
  ChosenBackup configuration{};
  ChosenBackups sources{};
  std::vector<std::string> unreadable{};  // manifests that might have been chosen
  bool ignores_later = false;             // only BackupLimits::completed_unix_ns excludes some backups
  bool has_other_cluster = false;         // than the chosen one and this one
};

// Errors: not_found; invalid_argument, if the cluster is ambiguous; condition_failed, if the backup that completed at
// the limit is gone; the repository's.
Task<Result<BackupChoice>> choose_backups(backup::Repository& repository, BackupLimits limits, Id128 own_cluster);

// ISO 8601, in UTC.
std::string date_text(int64_t unix_ns);

}  // namespace cairn::restore
