// Finds a page by its checksum in a dropped copy. A page that matches is right, however old the copy is.
#pragma once

#include "engine/shard.h"

namespace cairn::replica {

// Looks in the chunk, in the other versions that it may be a clone of, and in recovered writes that are not applied.
// Returns an empty buffer if the shard does not have the page. After an error it may have it.
Task<Result<mem::Buf>> find_page(engine::Shard* shard, engine::ChunkId chunk, engine::CorruptPage wanted,
                                 CancelToken token);

}  // namespace cairn::replica
