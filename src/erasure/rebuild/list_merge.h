// Finds the stripes that a position lacks, by merging the lists of all holders in its set. No index is read.
#pragma once

#include <optional>
#include <vector>

#include "erasure/fragment_client.h"

namespace cairn::erasure {

struct MergedPage {
  std::vector<engine::ChunkId> repairable;
  // They have too few fragments, unless the holders that did not respond have some.
  std::vector<engine::ChunkId> undecided;
  std::optional<engine::ChunkId> next;  // none: this is the last page
};

// Of the stripes after `after`. Those with too few fragments anywhere are left out: they are being written or deleted,
// or are lost. Errors: unavailable (so many holders do not respond that a stripe may be known to none of the rest).
Task<Result<MergedPage>> merge_lists(FragmentClient* client, engine::GroupId group, engine::ChunkId after,
                                     CancelToken cancel);

}  // namespace cairn::erasure
