// The barrier that ends a gateway's fence. What the gateway has proposed within its lease may not be applied yet, so an
// entry goes through each group's log behind it.
//
// One stuck group must not keep gateways from rejoining, so the fence only marks the pool of a group that does not
// respond in time. A change that pauses a volume of a marked pool completes the barrier first.
//
//   system group   L/unflushed/POOL   a random value, which differs for each fence
#pragma once

#include <vector>

#include "client/client.h"
#include "control/placement.h"
#include "reactor/loop.h"

namespace cairn::block {

// Returns the marks, which must be stored together with the removal of the session.
Task<std::vector<kv::Mutation>> send_fence_barrier(Loop& loop, client::Client& client, CancelToken cancel);

// Errors: the system group's; unavailable if a group serves reads, but does not apply the barrier.
Task<Result<void>> complete_fence_barrier(Loop& loop, client::Client& client, control::PoolId pool,
                                          client::CallContext context);

}  // namespace cairn::block
