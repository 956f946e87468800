// What a replica takes from its shard before Raft starts.
#pragma once

#include "base/status.h"
#include "engine/shard.h"
#include "reactor/task.h"
#include "replica/log/log.h"
#include "replica/log/raft_options.h"
#include "replica/storage/replica_state.h"

namespace cairn::replica {

// The saved state of this member, or its initial one. Errors: corrupt, unsupported.
Result<ReplicaState> load_replica_state(engine::Shard& shard, engine::GroupId group, const RaftOptions& options);

// Applies the recovered entries that brought a copy, and removes those of a log that was given up for it.
Task<Result<void>> replay_copy(engine::Shard& shard, engine::GroupId group, const ReplicaState& state,
                               StateMachine& machine);

}  // namespace cairn::replica
