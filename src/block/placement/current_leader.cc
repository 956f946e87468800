#include "block/placement/current_leader.h"

#include <algorithm>
#include <map>
#include <vector>

#include "control/windows.h"
#include "reactor/scope.h"

namespace cairn::block {
namespace {

constexpr Duration kCurrentLeaderTimeout = seconds(2);

struct LeaderTally {
  std::map<Id128, uint64_t> hashes_by_node;
  uint32_t leaderless_groups = 0;
};

Task<void> tally_leader(client::Client* client, engine::GroupId group, uint32_t hashes, client::CallContext call,
                        LeaderTally* tally) {
  // Only a leader serves this call, so it leaves the client's route at the leader.
  const auto served = co_await client->lease_check(group, std::vector<Id128>(1), call);
  if (const auto leader = served ? client->presumed_leader(group) : std::nullopt) {
    tally->hashes_by_node[leader->node] += hashes;
  } else {
    ++tally->leaderless_groups;
  }
}

}  // namespace

Task<CurrentLeader> find_current_leader(Loop* loop, client::Client* client, control::PoolId pool, engine::Window window,
                                        CancelToken cancel) {
  const client::CallContext call{.deadline = loop->now() + kCurrentLeaderTimeout, .cancel = cancel};
  const engine::HashRange whole = engine::range_of_window(window);
  LeaderTally tally;
  Scope calls(*loop);
  for (const engine::GroupId group : control::groups_of_window(client->map(), pool, window)) {
    const engine::HashRange range = client->map().range_of(group);
    const uint32_t hashes = std::min(range.last, whole.last) - std::max(range.first, whole.first) + 1;
    calls.spawn(&tally_leader, client, group, hashes, call, &tally);
  }
  co_await calls.join();
  CurrentLeader found{.leaderless_groups = tally.leaderless_groups};
  for (const auto& [id, hashes] : tally.hashes_by_node) {
    const control::NodeEntry* node = client->map().find_node(id);
    if (node != nullptr && 2 * hashes > whole.size()) found.node = node->name;
  }
  co_return found;
}

}  // namespace cairn::block
