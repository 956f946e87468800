// Loads a shard's chunk index and its allocation of units from the metadata store.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "base/status.h"
#include "engine/shard/shard_state.h"
#include "reactor/task.h"

namespace cairn::engine {

// Reads the stored index, or all chunk maps if there is no valid one. The splits are loaded already. Returns the chunks
// that an interrupted checkpoint has left ahead of their group's mark. Errors: corrupt, unsupported, the store's.
Task<Result<std::vector<ChunkId>>> load_chunks(ShardState* state, uint64_t checkpoint, std::map<GroupId, Index> marks);

}  // namespace cairn::engine
