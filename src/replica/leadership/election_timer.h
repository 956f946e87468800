// ElectionTimer: gives a follower its rank among the leader's successors, and an extra tick at the moment at which it
// may campaign (docs/design/replication.md). It is armed only while an election is imminent.
#pragma once

#include <functional>
#include <optional>
#include <utility>

#include "control/cluster_map.h"
#include "raft/raft.h"
#include "reactor/loop.h"

namespace cairn::replica {

class ElectionTimer {
 public:
  // What it refers to outlives it. `clock` is Raft's.
  ElectionTimer(Loop& loop, const Clock& clock, std::optional<raft::Raft>& raft, std::function<void()> tick)
      : loop_(loop), clock_(clock), raft_(raft), tick_(std::move(tick)) {}
  ElectionTimer(const ElectionTimer&) = delete;
  ElectionTimer& operator=(const ElectionTimer&) = delete;
  ~ElectionTimer() { stop(); }

  // Before each periodic tick, and also while the group is quiet.
  void update(const control::GroupEntry& entry, bool demoted);
  void stop() { loop_.disarm(timer_); }

 private:
  static void fire(void* self);
  void arm_if_imminent(Time now);

  Loop& loop_;
  const Clock& clock_;
  std::optional<raft::Raft>& raft_;
  std::function<void()> tick_;
  Timer timer_{&fire, this};
};

}  // namespace cairn::replica
