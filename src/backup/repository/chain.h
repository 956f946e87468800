// Chain: the backups of one source by one cluster, under a random prefix of their own. Only the holder of its StateCell
// writes or prunes it, so two clusters never touch each other's data.
//
// S3 cannot fence a deposed leader, so every request must be harmless however late it arrives. Invariants:
// - An object's name is never used for other content.
// - A commit or removal is stored in the cell before the remote sees it, and the next leader repeats it.
// - A new backup refers only to its own packs and to those of the base that the cell names. So a pack that no backup
//   or checkpoint refers to, and no current writer can have written, is never needed again.
// - A removed backup leaves a tombstone, which hides a manifest that arrives late.
// - If the remote has a history that the cell does not know, the chain is left alone and a new one begins.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "backup/tree/tree.h"
#include "backup/types.h"

namespace cairn::backup {

struct ChainOwner {
  Id128 cluster{};
  uint64_t last_loss = 0;  // of the system group: the cell may have gone back in time
};

struct Upload {
  TreeWriter* tree = nullptr;  // valid until commit() or close()
  // The snapshot that the tree held before this backup's first edit. None: the driver must compare everything, and the
  // tree may have any content.
  std::optional<Snapshot> base{};
  std::string position{};  // of the last checkpoint; empty: the beginning
};

struct PruneResult {
  uint64_t deleted_bytes = 0;
  bool pending = false;  // garbage is waiting for the grace period or for its lock to expire
};

// Calls do not overlap. After an error, only close() may be called.
// distrust(), remove(), prune() and make_room() are refused between begin() and commit().
class Chain {
 public:
  virtual ~Chain() = default;
  virtual const std::string& id() const = 0;
  // The last committed backup, unless it was removed or the remote has no room for its manifest.
  virtual const std::optional<BackupInfo>& head() const = 0;

  // Resumes a checkpoint of the same snapshot identity. The checkpoint of another snapshot becomes the base tree, so
  // that its uploads are not repeated. With `full`, or if a pack of the base is missing, no earlier backup is reused.
  virtual Task<Result<Upload>> begin(Snapshot snapshot, bool full) = 0;
  // Fills in the id, chain, sequence, cluster, data and uploaded bytes, and times. Under object lock, it first extends
  // the retention of all packs that the backup shares with earlier ones.
  virtual Task<Result<BackupInfo>> commit(BackupInfo info) = 0;
  // After a verification has found damage: the next backup reuses nothing.
  virtual Task<Result<void>> distrust() = 0;

  // Idempotent. Errors: condition_failed, if one of them is still locked; then none is removed.
  // It reads every manifest first, so it asks `is_wanted` before each step that it cannot undo. False: the same error.
  virtual Task<Result<void>> remove(std::vector<std::string> ids, std::function<bool()> is_wanted = {}) = 0;
  // Deletes the packs that have been unreferenced for Tuning::prune_grace. Deletes nothing if a manifest is unreadable.
  virtual Task<Result<PruneResult>> prune() = 0;
  // For a full remote: drops the checkpoint, and prunes without the grace period.
  virtual Task<Result<PruneResult>> make_room() = 0;

  // Cancels and awaits background work. Required before destruction. The last checkpoint stays.
  virtual Task<void> close() = 0;
};

}  // namespace cairn::backup
