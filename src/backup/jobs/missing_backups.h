// Notices backups that have vanished from their bucket.
#pragma once

#include "backup/jobs/manager_state.h"

namespace cairn::backup {

// Marks each copy as damaged whose chain, as the remote lists it, ends before its backup. With `packs`, also each whose
// backup lacks a pack.
Task<Result<void>> find_missing_backups(ManagerState& state, remote::Remote remote, bool packs, CancelToken cancel);

}  // namespace cairn::backup
