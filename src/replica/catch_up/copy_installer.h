// CopyInstaller: takes a replica that is new or too far behind off the log, and puts it back with the state that
// CatchUp has copied.
//
//   follows the log ── begin() ──▶ copying ── end() ──▶ restoring ── the state is durable ──▶ follows the log
//
// Invariants: the start of a copy is durable before the log is cut, and its end before Raft learns of it. In between,
// the replica votes, but neither accepts nor applies entries of the log.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "control/cluster_map.h"
#include "engine/shard.h"
#include "raft/members.h"
#include "raft/raft.h"
#include "reactor/loop.h"
#include "reactor/task.h"
#include "replica/log/log.h"
#include "replica/log/participation.h"
#include "replica/log/raft_options.h"
#include "replica/recovery/corrupt_keys.h"
#include "replica/recovery/history_guard.h"
#include "replica/storage/local_log.h"
#include "replica/storage/log_retention.h"
#include "replica/storage/log_writer.h"
#include "replica/storage/state_store.h"
#include "replica/writes/proposals.h"
#include "replica/writes/write_attempts.h"

namespace cairn::replica {

class CopyInstaller {
 public:
  // What it refers to outlives it.
  CopyInstaller(Loop& loop, const Clock& clock, engine::Shard& shard, engine::GroupId group, const RaftOptions& options,
                std::optional<raft::Raft>& raft, Participation& status, StateStore& state, LogWriter& writer,
                LocalLog& log, LogRetention& retention, WriteAttempts& attempts, Proposals& proposals,
                HistoryGuard& guard, CorruptKeys& keys);
  CopyInstaller(const CopyInstaller&) = delete;
  CopyInstaller& operator=(const CopyInstaller&) = delete;

  // The state of this replica is of no use: the leader's log does not reach back to it, or does not fit its shard.
  bool must_copy() const;
  // From then on, the shard's entries of the group are those that bring the copy. False: it is not needed any more.
  Task<Result<bool>> begin();
  // Gives up the log of a replica that the map has dropped. No leader tells it which of its last entries are committed,
  // and they may hold the last intact copy of a page, so they are kept for the audit. It led `own_term`, if not zero.
  Task<Result<void>> leave(raft::Term own_term);
  // Applies what leave() has kept. The log has stopped, and no read is in flight that could see an uncommitted write.
  Task<void> apply_kept_entries(StateMachine* machine);
  Task<Result<void>> note_progress(CopyProgress progress);
  // The shard has the whole state, and has applied all that brought it.
  Task<Result<void>> end(CopiedState copied);

  // Asks for a copy that compares all keys. False: the group can't spare this replica.
  [[nodiscard]] bool request_key_comparison();
  void cancel_key_comparison() { must_compare_keys_ = false; }
  // A recovery restarts the group from this replica in the middle of its copy.
  void finish_alone(const control::GroupEntry& entry);
  const std::optional<raft::Members>& members_after_recovery() const { return members_after_recovery_; }

 private:
  raft::Index applicable() const { return std::min(raft_->commit(), log_.persisted()); }
  bool is_starved() const;
  bool may_have_unapplied_acknowledged_data(raft::Term own_term) const;
  // Truncates the entries that are neither known to be committed nor at or before `keep_until`.
  Task<Result<void>> stop_applying(raft::Index keep_until = {});

  Loop& loop_;
  const Clock& clock_;
  engine::Shard& shard_;
  const engine::GroupId group_;
  const RaftOptions& options_;
  std::optional<raft::Raft>& raft_;
  Participation& status_;
  StateStore& state_;
  LogWriter& writer_;
  LocalLog& log_;
  LogRetention& retention_;
  WriteAttempts& attempts_;
  Proposals& proposals_;
  HistoryGuard& guard_;
  CorruptKeys& keys_;

  Time copied_at_{INT64_MIN};
  bool must_compare_keys_ = false;
  std::optional<raft::Members> members_after_recovery_;
  std::vector<Committed> kept_entries_;
};

}  // namespace cairn::replica
