// Outages: the groups that are known not to respond, so that work on many groups doesn't wait for each of them.
//
//   co_await outages.probe_again(cancel);               // before a round of work
//   if (outages.has(group)) ...                         // left for a later round
//   co_await outages.note(group, done.code(), cancel);  // after a call
#pragma once

#include <set>
#include <vector>

#include "client/client.h"
#include "control/placement.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::client {

// The group has no leader, or none that can be reached.
constexpr bool is_unreachable(Errc code) {
  return code == Errc::unavailable || code == Errc::timed_out || code == Errc::closed;
}

class Outages {
 public:
  // Longer than an election takes.
  static constexpr Duration kProbeTimeout = seconds(5);

  Outages(Loop& loop, Client& client) : loop_(loop), client_(client) {}

  bool has(engine::GroupId group) const { return groups_.contains(group); }
  const std::set<engine::GroupId>& groups() const { return groups_; }
  std::set<control::PoolId> pools() const;
  // Errors: unavailable.
  Result<void> check(engine::GroupId group) const;

  // Asks them side by side. A group on a missing or failed device counts too, unless its keys can be read.
  Task<void> probe(std::vector<engine::GroupId> groups, CancelToken cancel);
  // Those that did not respond. It returns at once while another caller does that.
  Task<void> probe_again(CancelToken cancel);
  // A node takes many groups with it, so a group's first failure has its whole pool probed.
  Task<void> note(engine::GroupId group, Errc outcome, CancelToken cancel);

  // Fails at once if the chunk's group is known not to respond.
  Task<Result<void>> delete_chunk(engine::ChunkId chunk, CancelToken cancel);

 private:
  Task<void> probe_one(engine::GroupId group, Semaphore* slots, CancelToken cancel);

  Loop& loop_;
  Client& client_;
  std::set<engine::GroupId> groups_;
  std::set<control::PoolId> probed_pools_;  // by note(), now
  bool probing_again_ = false;
};

}  // namespace cairn::client
