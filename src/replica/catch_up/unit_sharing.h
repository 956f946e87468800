// Lets a copy of a chunk share single units with other local versions of that chunk. One parent is not enough after
// range clones, or among siblings whose common snapshot has been removed.
//
// A unit is shared only if it has the source's digest, so the result is the same as that of fetching it. No version of
// the chunk may change locally during these calls.
#pragma once

#include <string>
#include <vector>

#include "replica/group_copy.h"

namespace cairn::replica {

// Returns the few local versions that are most likely to have units of `chunk`, beginning with `hint` if that exists.
Task<std::vector<engine::ChunkId>> sharing_candidates(Group* copy, engine::ChunkId chunk, engine::ChunkId hint = {});

// Clones each unit of `piece` that a candidate has, and returns the remaining ranges. The piece begins at a unit, and
// `digests` are the source's unit_digests() from there on.
Task<Result<std::vector<engine::Extent>>> share_units(const CopyTarget::Context* context, Group* copy,
                                                      std::vector<engine::ChunkId> candidates, CopyTarget::Piece piece,
                                                      std::string digests);

// Does the same for any pieces of one chunk, with digests from the source. Returns the pieces that must be fetched.
Task<Result<std::vector<CopyTarget::Piece>>> share_pieces(const CopyTarget::Context* context, Group* copy,
                                                          engine::ChunkId hint, std::vector<CopyTarget::Piece> pieces);

}  // namespace cairn::replica
