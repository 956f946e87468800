// Reads a whole backup back from the remote.
#pragma once

#include "backup/repository/bucket.h"
#include "backup/repository/layout.h"

namespace cairn::backup::repo {

Task<Result<Verification>> verify_backup(Bucket& bucket, BackupId id, Progress& progress);
Task<Result<Verification>> verify_backup_share(Bucket& bucket, BackupId id, std::string first_key, uint64_t shares);

}  // namespace cairn::backup::repo
