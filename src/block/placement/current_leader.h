// Asks the groups of a narrow volume which node leads them now. The cluster map names only preferred leaders.
#pragma once

#include <cstdint>
#include <string>

#include "client/client.h"
#include "control/placement.h"
#include "engine/placement_hash.h"
#include "reactor/loop.h"

namespace cairn::block {

struct CurrentLeader {
  std::string node{};  // empty: no node leads more than half of the window
  uint32_t leaderless_groups = 0;
};

// Waits at most for the time of one election.
Task<CurrentLeader> find_current_leader(Loop* loop, client::Client* client, control::PoolId pool, engine::Window window,
                                        CancelToken cancel);

}  // namespace cairn::block
