// Reads a whole backup back from the remote.
#pragma once

#include "backup/repository/bucket.h"
#include "backup/repository/layout.h"

namespace cairn::backup::repo {

Task<Result<Verification>> verify_backup(Bucket& bucket, BackupId id, Progress& progress);
// Reads only the pack table and a listing. Errors: corrupt, if a pack is missing; not_found; the remote's.
Task<Result<void>> check_backup_packs(Repository& repository, BackupId id);

}  // namespace cairn::backup::repo
