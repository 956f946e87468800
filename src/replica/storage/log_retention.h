// LogRetention: decides what a replica keeps in memory for others that are behind: entries, and then the record of
// what they changed. It gives memory back when the pool or the reactor's budget asks for it. While a member stays
// behind, it also saves the change log in the metadata store.
//
// Invariants: an entry is in the change log before it leaves the window. The window and Raft's outline forget together.
#pragma once

#include <optional>

#include "base/time.h"
#include "engine/shard.h"
#include "mem/pool.h"
#include "raft/raft.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "replica/catch_up/change_log.h"
#include "replica/catch_up/stored_changes.h"
#include "replica/log/participation.h"
#include "replica/log/raft_options.h"
#include "replica/peers/peers.h"
#include "replica/storage/local_log.h"

namespace cairn::replica {

class LogRetention final : public mem::Reclaimer, private LogBudget::User {
 public:
  // What it refers to outlives it.
  LogRetention(Loop& loop, engine::Shard& shard, Peers& peers, engine::GroupId group, const RaftOptions& options,
               std::optional<raft::Raft>& raft, const Participation& status, LocalLog& log, StoredChanges& stored,
               Scope& scope);
  LogRetention(const LogRetention&) = delete;
  LogRetention& operator=(const LogRetention&) = delete;
  ~LogRetention();

  // The pool and the budget may ask for memory between these two.
  void start();
  void close();
  // At each tick of a replica that takes part.
  void tick();

  // Has every applied entry from its base on.
  const ChangeLog& changes();
  void restart_at(raft::Index base) { changes_.reset(base); }
  // A copy of the state will need the entries that come in this time.
  void keep_entries(Duration time) { keep_until_ = loop_.now() + time; }
  // Forgets the entries that no member needs, and those beyond the window's size.
  void trim();
  void release_payloads();
  bool reclaim(size_t bytes) noexcept override;

 private:
  void forget_entries_before(uint64_t position, bool is_urgent) override;
  void halve_change_log() override;
  void save_changes();
  Task<void> erase_changes(raft::Index upto);
  raft::Index needless_borrowed() const;
  void forget(raft::Index upto);

  Loop& loop_;
  engine::Shard& shard_;
  Peers& peers_;
  const engine::GroupId group_;
  const RaftOptions& options_;
  std::optional<raft::Raft>& raft_;
  const Participation& status_;
  LocalLog& log_;
  StoredChanges& stored_;
  Scope& scope_;

  ChangeLog changes_;
  Time keep_until_{};  // by the loop's clock
  Time next_save_{};
  raft::Index applied_before_{};  // one interval before that
  raft::Index erased_{};
  bool is_erasing_ = false;
  bool is_open_ = false;
};

}  // namespace cairn::replica
