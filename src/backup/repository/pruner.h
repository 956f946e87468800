// All that deletes objects on the remote. A manifest is always deleted before its packs.
#pragma once

#include <string>

#include "backup/repository/chain_cell.h"
#include "backup/repository/history.h"

namespace cairn::backup::repo {

// The caller has checked that `history` matches the cell, and has no backup in progress.
Task<Result<PruneResult>> prune_chain(Bucket& bucket, ChainCell& cell, const History& history, Duration grace);

Task<Result<void>> delete_whole_chain(Bucket& bucket, std::string chain);

}  // namespace cairn::backup::repo
