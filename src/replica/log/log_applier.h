// LogApplier: applies the entries that are committed and durable here, and decides their proposals.
//
// A split is a membership entry that lowers the group's last hash. Each replica that applies it has the same chunks at
// that point, so together they found the child. One that gets past the entry by a copy of the state founds nothing, and
// copies the child as well.
//
// Invariants: entries are applied in index order, one at a time, and not while the journal's pending ones are
// rewritten.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/status.h"
#include "base/time.h"
#include "engine/shard.h"
#include "raft/members.h"
#include "raft/raft.h"
#include "reactor/scope.h"
#include "reactor/task.h"
#include "replica/log/log.h"
#include "replica/log/participation.h"
#include "replica/log/raft_options.h"
#include "replica/storage/local_log.h"
#include "replica/storage/log_retention.h"
#include "replica/storage/log_writer.h"
#include "replica/storage/state_store.h"
#include "replica/writes/proposals.h"
#include "replica/writes/write_attempts.h"

namespace cairn::replica {

class LogApplier {
 public:
  // None of these is called for an ordinary write.
  class Listener {
   public:
    virtual void on_apply_failed(Error why) = 0;
    virtual void on_split_begun() = 0;
    // The log advances towards an abandoned proposal, for which reads wait.
    virtual void on_abandoned_progress() = 0;

   protected:
    ~Listener() = default;
  };

  // What it refers to outlives it.
  LogApplier(engine::Shard& shard, StateMachine& machine, engine::GroupId group, const RaftOptions& options,
             std::optional<raft::Raft>& raft, const Participation& status, StateStore& state, LogWriter& writer,
             LocalLog& log, LogRetention& retention, WriteAttempts& attempts, Proposals& proposals, Scope& scope,
             Listener& listener);
  LogApplier(const LogApplier&) = delete;
  LogApplier& operator=(const LogApplier&) = delete;

  void apply_committed() {
    if (!busy_) apply_chunks();
  }
  // At each tick: moves pending entries along in the journal if they hold up its tail.
  void unpin_journal();
  void save_commit_index();

  bool is_busy() const { return busy_; }
  // The last chunk_clone or split that was applied in this incarnation.
  raft::Index last_clone() const { return last_clone_; }
  // The child whose state is being written.
  std::optional<engine::GroupId> splitting() const { return splitting_; }
  bool is_in_split() const;

 private:
  bool can_apply() const { return status_.has_state() && log_.applied() < std::min(raft_->commit(), log_.persisted()); }
  void apply_chunks();
  Task<void> apply();
  Task<Result<void>> apply_next(raft::Index next);
  Task<Result<void>> apply_split(raft::Index index, raft::Members members);
  void note_applied();
  Task<void> rewrite_pending();

  engine::Shard& shard_;
  StateMachine& machine_;
  const engine::GroupId group_;
  const RaftOptions& options_;
  std::optional<raft::Raft>& raft_;
  const Participation& status_;
  StateStore& state_;
  LogWriter& writer_;
  LocalLog& log_;
  LogRetention& retention_;
  WriteAttempts& attempts_;
  Proposals& proposals_;
  Scope& scope_;
  Listener& listener_;

  bool busy_ = false;          // a coroutine applies or rewrites entries
  uint64_t replay_bytes_ = 0;  // space that the entries after the saved commit index would hold after a restart
  raft::Index last_clone_{};
  std::optional<engine::GroupId> splitting_;
  Time next_rewrite_{};
};

}  // namespace cairn::replica
