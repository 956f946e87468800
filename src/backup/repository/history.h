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
// The end of a backup's lock, or 0. A copy of a bucket keeps the recorded time but not the locks, so the server's lock
// on the manifest limits it. `listed` saves a request.
Task<Result<int64_t>> confirm_lock(Bucket& bucket, BackupId id, int64_t recorded_unix_ns, StoredObject listed = {});
// Shows only a confirmed lock. It cannot fail, because a restore must work without the right to read locks.
Task<BackupInfo> describe_backup(Bucket& bucket, BackupId id, const Manifest& manifest, StoredObject listed = {});

enum class OnRefusal : uint8_t { fail, skip };
Task<Result<BackupListing>> list_backups(Bucket& bucket, std::string chain, size_t newest, OnRefusal on_refusal);

}  // namespace cairn::backup::repo
