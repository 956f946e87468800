// Finds what a copy of a chunk should be cloned from, so that it shares as much as its original.
#pragma once

#include <vector>

#include "engine/shard.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::replica {

// Returns `chunk`, whether it exists or not, then its earlier versions and then its later ones, each from the nearest
// on.
Task<std::vector<engine::ChunkId>> nearest_versions(engine::Shard* shard, engine::ChunkId chunk);

// Returns the `limit` versions that precede `chunk` in `group`, beginning with the nearest.
Task<std::vector<engine::ChunkId>> preceding_versions(engine::Shard* shard, engine::GroupId group,
                                                      engine::ChunkId chunk, size_t limit);

// Returns the earlier version of `chunk` in `group` that shares the most units with it, or 0 if it finds none. The
// versions of all clones interleave, so the search goes further back the more units it has yet to find.
Task<uint32_t> search_parent(Loop* loop, engine::Shard* shard, engine::GroupId group, engine::ChunkId chunk);

}  // namespace cairn::replica
