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
  // This position has them, and too few others: they are being written or deleted, or are lost.
  std::vector<engine::ChunkId> short_of_fragments;
  // A stripe may have been acknowledged by none of the holders that respond.
  bool may_hide_stripes = false;
  std::optional<engine::ChunkId> next;  // none: this is the last page
};

// Of the stripes after `after`. Errors: stale_epoch, those of listing this position.
Task<Result<MergedPage>> merge_lists(FragmentClient* client, engine::GroupId group, engine::ChunkId after,
                                     CancelToken cancel);

}  // namespace cairn::erasure
