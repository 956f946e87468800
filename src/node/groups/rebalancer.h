// Rebalancer: keeps the devices of a node evenly filled and empties those that are drained, one group at a time. What
// is to do stands in the cluster map, so it goes on after a restart.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "node/groups/group_mover.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::node {

class Rebalancer {
 public:
  struct Options {
    Duration interval = seconds(60);          // between two looks when nothing calls for one
    Duration retry = seconds(10);             // a group that couldn't move rests
    Duration split_poll = milliseconds(100);  // while groups are being split
    Duration growth_poll = seconds(1);        // a narrow volume could fill its shard within `interval`
  };

  // The mover outlives it; both belong to `loop`.
  Rebalancer(Loop& loop, GroupMover& mover, Options options)
      : loop_(loop), mover_(mover), options_(options), wanted_(loop), turn_(loop, 1), scope_(loop) {}
  Rebalancer(const Rebalancer&) = delete;
  Rebalancer& operator=(const Rebalancer&) = delete;

  void start() { scope_.spawn(&Rebalancer::run, this); }
  // The map or the devices have changed: looks now.
  void wake() { wanted_.set(); }
  // The same, also for groups whose last move has failed.
  void retry() {
    stuck_.clear();
    wake();
  }
  // Gives up the move under way, and begins none until go_on().
  Task<void> rest();
  void go_on() { turn_.give(); }
  // Instead of go_on(), when a cluster's planner has taken over: it moves no more groups, and rest() does not wait.
  void retire() {
    scope_.cancel();
    go_on();
  }
  Task<void> close();

  struct Current {
    control::Move move;
    Id128 from;
    GroupMover::Progress progress;
    Time since;
  };
  const std::optional<Current>& current() const { return current_; }
  // Why a group can't move now, by group; and why the last plan failed.
  struct Trouble {
    std::string why;
    Time until;
  };
  const std::map<engine::GroupId, Trouble>& stuck() const { return stuck_; }
  const std::optional<std::string>& problem() const { return problem_; }
  // By group, when it was looked at last; empty before.
  const std::vector<uint64_t>& group_bytes() const { return group_bytes_; }
  // While groups moved: bytes in a second, or 0.
  double speed() const;

 private:
  Task<void> run();
  // Ends early on wake(), and when narrow volumes have grown.
  Task<void> pause_until(Time end);
  // False: nothing to do now.
  Task<bool> step();

  Loop& loop_;
  GroupMover& mover_;
  const Options options_;
  Event wanted_;
  Semaphore turn_;  // taken while something is looked at or moved
  std::optional<CancelSource> moving_;
  Scope scope_;
  std::optional<Current> current_;
  std::map<engine::GroupId, Trouble> stuck_;
  std::optional<std::string> problem_;
  std::vector<uint64_t> group_bytes_;
  // A copy may take more than its original, which may share more. So what one had taken when its shard was full counts,
  // as long as the group stays about as large as it was.
  struct Outgrown {
    uint64_t group_bytes;
    uint64_t copy_bytes;
  };
  std::map<engine::GroupId, Outgrown> outgrown_;
  uint64_t narrow_bytes_ = 0;
  uint64_t copied_bytes_ = 0;
  Duration copying_{};
};

}  // namespace cairn::node
