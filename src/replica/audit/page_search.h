// Finds a page by its checksum in a dropped copy. All contents of a page that ends in its own CRC32C match, so the
// search begins with the newest.
#pragma once

#include "engine/shard.h"

namespace cairn::replica {

// Looks in recovered writes that are not applied, in the chunk, and in the other versions that it may be a clone of.
// Returns an empty buffer if the shard does not have the page. After an error it may have it.
// Sets `is_from_chunk` if the page is the applied content of the chunk itself.
Task<Result<mem::Buf>> find_page(engine::Shard* shard, engine::ChunkId chunk, engine::CorruptPage wanted,
                                 bool* is_from_chunk, CancelToken token);

}  // namespace cairn::replica
