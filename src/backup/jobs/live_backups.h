// The backups of this cluster's chains, where its own records overrule the remote's listing.
#pragma once

#include <string>

#include "backup/jobs/manager_state.h"
#include "backup/repository/records.h"

namespace cairn::backup {

// Empty if the copy's chain has none.
Task<Result<repo::ChainState>> load_chain_state(ManagerState& state, CopyRecord copy);

// Every decision that relies on a listed backup uses this listing. A removed backup that the remote has brought back
// counts as unreadable. Anything unreadable marks the chain's copy as damaged, since a restore of everything meets it.
// A chain that the remote with this id does not write is listed as it is.
Task<Result<BackupListing>> list_live_backups(ManagerState& state, Repository& repository, Id128 remote,
                                              std::string chain);

}  // namespace cairn::backup
