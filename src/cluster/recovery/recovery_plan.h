// The map that restarts groups which can't elect a leader any more, and what that may cost. A function of a survey.
//
//   what is left of the group                   what happens
//   enough voters for an election               nothing
//   a whole replica                             the most advanced one becomes the only voter; absent ones are dropped
//   its only replica, rolled back               it goes on, and counts as recovered
//   a parent that has not split it off yet      it continues where that parent does
//   replicas with different committed entries   nothing, unless the request says which to keep
//   one whole replica, with corrupt keys        the copy that waits for them goes on; absent replicas are dropped
//   only replicas in the middle of a copy       the most complete one restarts it, without its half-copied chunks
//   nothing                                     it begins empty
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

struct RecoveryRequest {
  // Where replicas have diverged: the node whose history counts, or that the diverged ones are given up.
  std::optional<Id128> keep{};
  bool discard_diverged = false;
  // None: all.
  std::optional<std::set<engine::GroupId>> groups{};
};

struct GroupRecovery {
  enum class Loss : uint8_t {
    none,           // every quorum included a replica that is left
    recent_writes,  // possibly
    other_history,  // the writes of one side of a divergence
    everything,
    unreadable_keys,  // they go back to older values, or are absent
    partial_copy,     // what the survivor has not copied, and the chunks that it was copying
    // No restart of a group has these; see losses.h.
    fragments,      // the objects of a set that need the fragments which are given up
    corrupt_pages,  // pages that are corrupt on the replicas which are left
    index,          // the objects of a coded pool whose entries its index pool loses
  };

  engine::GroupId group{};
  Loss loss = Loss::none;
  control::GroupEntry entry{};  // with the epochs that it had before

  bool operator==(const GroupRecovery&) const = default;
};

inline bool loses_chunks(GroupRecovery::Loss loss) {
  return loss == GroupRecovery::Loss::everything || loss == GroupRecovery::Loss::partial_copy;
}

struct RecoveryPlan {
  std::vector<GroupRecovery> groups{};
  std::set<Id128> lost_nodes{};   // they do not respond, and lose a replica
  uint32_t electing_groups = 0;   // they have no leader, but can get one by themselves
  uint32_t undecided_groups = 0;  // they have diverged

  bool operator==(const RecoveryPlan&) const = default;
};

// Errors: condition_failed (no replica has the system group's keys, or the request could mix two histories), no_space
// (an empty group has no place).
Result<RecoveryPlan> plan_recovery(const Survey& survey, const RecoveryRequest& request);
// `map` has the next epoch. Errors: busy (one of the groups has changed since the survey).
Result<void> apply_recovery(control::ClusterMap& map, const RecoveryPlan& plan);
// The next map, if groups have restarted. Their survivors must not do so again if they are rolled back later.
std::optional<control::ClusterMap> finish_recoveries(const Survey& survey, const std::vector<GroupCondition>& groups);

}  // namespace cairn::cluster
