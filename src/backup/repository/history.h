// The manifests and tombstones of a chain on the remote.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "backup/repository/bucket.h"
#include "backup/repository/records.h"

namespace cairn::backup::repo {

// An object that is not listed has no versions.
struct ListedBackup {
  StoredObject manifest{};
  StoredObject tombstone{};
};
using History = std::map<uint64_t, ListedBackup>;  // by sequence

Task<Result<History>> list_history(Bucket& bucket, std::string chain);

// Ignores tombstones. Errors: not_found, corrupt, unsupported.
Task<Result<Manifest>> read_manifest(Bucket& bucket, BackupId id);
// Replaces only a corrupt one. Errors: unavailable, if another writer has used the id.
Task<Result<void>> write_manifest(Bucket& bucket, BackupId id, const Manifest& manifest);

// The time of the removal. None without an authentic tombstone, so hiding a backup takes the key.
Task<Result<std::optional<int64_t>>> read_tombstone(Bucket& bucket, BackupId id);
Task<Result<void>> write_tombstone(Bucket& bucket, BackupId id, int64_t removed_unix_ns);

// As read_manifest(), but a removed backup is not found.
Task<Result<Manifest>> read_backup(Bucket& bucket, BackupId id);
Task<Result<BackupListing>> list_backups(Bucket& bucket, std::string chain, size_t newest);

}  // namespace cairn::backup::repo
