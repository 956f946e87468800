// Splits on a single node. The map says what is split, and the reactors follow it (replica/host/group_host_splits.cc).
#pragma once

#include "node/groups/group_mover.h"

namespace cairn::node {

// Begins the splits that are due. True: some are in flight, so no group should move yet. Not during a move.
Task<Result<bool>> split_groups(GroupMover& mover, CancelToken cancel);

// What narrow volumes store in the groups that this node moves by itself.
Task<uint64_t> narrow_bytes_of(GroupMover& mover);

}  // namespace cairn::node
