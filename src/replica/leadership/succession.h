// Succession: when and to whom a leader gives its group away: on request, because its disk lags, or because its node
// is demoted (fitness.h). After a call that has begun a transfer or has resigned, the caller takes Raft's output.
//
// Invariant: only a leader that takes part begins a transfer or resigns.
#pragma once

#include <optional>
#include <set>
#include <vector>

#include "base/time.h"
#include "control/cluster_map.h"
#include "raft/raft.h"
#include "replica/log/participation.h"
#include "replica/log/raft_options.h"

namespace cairn::replica {

class Succession {
 public:
  // What it refers to outlives it.
  Succession(const Clock& clock, const RaftOptions& options, std::optional<raft::Raft>& raft,
             const Participation& status);
  Succession(const Succession&) = delete;
  Succession& operator=(const Succession&) = delete;

  // These return whether a transfer has begun, or the leader has resigned.
  [[nodiscard]] bool transfer(raft::MemberId to);
  // To the responsive voter that has most of the log, and is not in `except`.
  [[nodiscard]] bool hand_over(const std::vector<uint32_t>& except);
  // At each tick, with the last entry that is durable here.
  [[nodiscard]] bool hand_over_if_lagging(raft::Index persisted, Time now);
  // At each tick of a leader on a demoted node.
  [[nodiscard]] bool shed(const control::GroupEntry& entry);
  // The leader can't read this entry for a follower. It resigns if that keeps the group from committing.
  void note_unreadable(raft::Index index);

  // False for a while after a resignation.
  bool may_campaign(Time now) const { return now >= abstains_until_; }
  Time transferred_at() const { return transferred_at_; }
  void note_fitness(raft::MemberId member, bool demoted);
  bool is_demoted(raft::MemberId member) const { return demoted_members_.contains(member); }

 private:
  // Only if the others can elect a leader without this replica.
  bool resign();

  const Clock& clock_;
  const RaftOptions& options_;
  std::optional<raft::Raft>& raft_;
  const Participation& status_;

  Time transferred_at_{INT64_MIN};
  std::set<raft::MemberId> demoted_members_;
  struct {
    Time since{};
    Time last{INT64_MIN};
  } shedding_;
  struct {
    raft::Term term{};
    raft::Index commit{};
    Time since{};
  } stuck_;                            // behind an unreadable entry
  Time abstains_until_{INT64_MIN};     // it has resigned, and does not campaign
  Time behind_since_ = Time::never();  // the group has committed more than this disk has
};

}  // namespace cairn::replica
