// StateStore: owns a replica's persistent state. Others read it, and change it only through the transitions below.
// A change reaches the journal with the next save.
//
// Invariants: saves are numbered in ascending order. Only a replica that is copying records progress or ends a copy.
#pragma once

#include <cstdint>
#include <utility>

#include "raft/members.h"
#include "raft/raft.h"
#include "reactor/loop.h"
#include "replica/storage/log_writer.h"
#include "replica/storage/replica_state.h"
#include "replica/storage/waterline.h"

namespace cairn::replica {

struct CopiedState {
  raft::Index index;  // of the group's log: everything up to it is in the state
  raft::Term term;
  raft::Members members;
  raft::Index until;    // some of it may be as new as this
  TermHistory terms{};  // the leader's; empty: not known
};

class StateStore {
 public:
  // What it refers to outlives it.
  StateStore(Loop& loop, LogWriter& writer);
  StateStore(const StateStore&) = delete;
  StateStore& operator=(const StateStore&) = delete;

  const ReplicaState& operator*() const { return state_; }
  const ReplicaState* operator->() const { return &state_; }
  // Before the first save.
  void load(ReplicaState state);

  void set_ballot(raft::Ballot ballot) { state_.ballot = ballot; }
  void set_members(raft::Members members) { state_.members = std::move(members); }
  void set_committed(raft::Index index) { state_.committed = index; }
  void add_suspect_keys(KeyRange range) { state_.suspect_keys.add(std::move(range)); }
  void forget_suspect_keys() { state_.suspect_keys = {}; }
  // Records the term of a committed entry, and returns whether it is a new one.
  bool note_term(const raft::Raft& raft, raft::Index index) {
    if (index == raft::Index()) return false;
    return state_.terms.note(index, *raft.log().term_at(index), raft.settled());
  }

  // The replica gives up `log`. `applied` is the last entry that the shard has applied.
  void begin_copy(const raft::Outline& log, engine::Index applied, const CopyProgress& progress);
  void set_progress(const CopyProgress& progress);
  void end_copy(const CopiedState& copied, engine::Index applied);

  void save();
  // Raises the commit index, and saves the state without making saved() wait for it.
  void save_commit_index(raft::Index index);
  uint64_t last_save() const { return last_save_; }
  // Wait until the last save, or the given one, is durable.
  Waterline::Awaiter saved() { return durable_.reach(last_save_); }
  Waterline::Awaiter saved(uint64_t number) { return durable_.reach(number); }
  void on_saved(uint64_t number) { durable_.raise(number); }
  void end_waits(Errc reason) { durable_.close(reason); }

 private:
  LogWriter& writer_;

  ReplicaState state_;
  uint64_t last_save_ = 0;
  Waterline durable_;
};

}  // namespace cairn::replica
