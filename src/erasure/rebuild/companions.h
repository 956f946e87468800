// The companions of a fragment are the others of its stripe that a rebuild must decode too. One reading of the stripe
// serves them all.
#pragma once

#include <vector>

#include "erasure/fragment_client.h"

namespace cairn::erasure {

struct Companion {
  engine::ChunkId fragment;
  Holder owner;
};

// The position is being rebuilt, and has no source that responds.
bool rebuilds_by_decoding(FragmentClient& client, engine::GroupId group);
// Those whose owners respond, by position. They may have their fragments already.
std::vector<Companion> companions_of(FragmentClient& client, const engine::ChunkId& fragment);

}  // namespace cairn::erasure
