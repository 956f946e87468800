#include "replica/storage/startup.h"

#include <algorithm>

#include "replica/solo_log.h"

namespace cairn::replica {

Result<ReplicaState> load_replica_state(engine::Shard& shard, engine::GroupId group, const RaftOptions& options) {
  ReplicaState state;
  if (const std::string& saved = shard.group_state(group); !saved.empty()) {
    TRY(state, ReplicaState::decode(saved));
  }
  if (state.self == options.self) return state;
  // The first time, or what is left of another replica that this place had.
  state = {};
  state.self = options.self;
  state.map_epoch = options.map_epoch;
  state.members = options.founders;
  // The first election gives term 2, so that entries and attempts of the single replica before it can be told apart.
  state.ballot.term = raft::Term(SoloLog::kTerm.value);
  if (options.founders.voters.empty()) {
    state.copying = true;
    state.progress = {.finished_until = CopyProgress::kAllFinished};
    state.begin_local = shard.effective_index(group);
  } else if (options.begins_empty) {
    // The shard may have numbered the entries of an earlier replica.
    state.begin_local = shard.last_index(group);
    state.begin = state.copied_until = raft::Index(1);
    state.begin_term = state.ballot.term;
  }
  return state;
}

// Entries up to the log's beginning brought the copy, and nobody has to agree on them.
Task<Result<void>> replay_copy(engine::Shard& shard, engine::GroupId group, const ReplicaState& state,
                               StateMachine& machine) {
  const engine::Index agreed = std::max(state.begin_local, shard.effective_index(group));
  for (const engine::Entry& entry : shard.recovered()) {
    if (entry.group != group) continue;
    if (!state.copying && entry.index > state.begin_local) break;
    if (state.copying && entry.index > agreed && entry.term != SoloLog::kCopyTerm) {
      // Of the log before the copy, and perhaps never agreed on: the crash came before they were taken back.
      shard.truncate(group, entry.index);
      break;
    }
    CO_TRY(co_await machine.apply({.index = entry.index, .kind = entry.kind, .body = entry.body}));
  }
  // What another member that was here in this life has left.
  const engine::Index applied = shard.applied_index(group);
  if (state.copying && shard.last_index(group) > applied) shard.truncate(group, applied + 1);
  co_return Result<void>{};
}

}  // namespace cairn::replica
