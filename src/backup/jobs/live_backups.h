// The backups of this cluster's chains, where its own records overrule the remote's listing.
#pragma once

#include <string>

#include "backup/jobs/manager_state.h"
#include "backup/repository/records.h"

namespace cairn::backup {

// Empty if the copy's chain has none.
Task<Result<repo::ChainState>> load_chain_state(ManagerState& state, CopyRecord copy);

// Whether this cluster has removed the backup, through any remote.
Task<Result<bool>> is_removal_on_record(ManagerState& state, BackupInfo info);

// Every decision that relies on a listed backup uses this listing. A removed backup that the remote has brought back
// counts as unreadable, and so does a live one that is missing. Anything unreadable marks the chain's copy as damaged.
// A chain that is not written through this remote is listed as it is.
Task<Result<BackupListing>> list_live_backups(ManagerState& state, Repository& repository, const remote::Remote& remote,
                                              std::string chain);

}  // namespace cairn::backup
