// QuorumClock: a node's calendar, which one wrong system clock can't move.
// docs/design/cluster.md has the reasons.
//
// Every time is kept as an offset from the monotonic clock, so a jump of the system clock changes no bound.
//
//                  unix_ns()                         earliest_unix_ns()            latest_unix_ns()
//   cluster        the system clock if it agrees     what a quorum of the nodes    unix_ns(); the later opinion
//                  with the median, else the median  has reached; else stopped     until the nodes have agreed once
//   single node    the system clock                  the same; stopped by a jump   the later side of a jump
//
// Any thread may read the time. The rest is for the node's first reactor.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>

#include "base/bounded_clock.h"
#include "control/cluster_map.h"

namespace cairn::cluster {

class QuorumClock final : public BoundedClock {
 public:
  // A single node follows a smaller step of its clock.
  static constexpr Duration kMaxStep = seconds(60);
  // Nothing measures how long a machine was off. A longer time counts as a jump.
  static constexpr Duration kMaxDowntime = seconds(86'400);

  // Both outlive it. `monotonic` counts from the machine's boot.
  QuorumClock(const WallClock& own_clock, const Clock& monotonic);

  int64_t unix_ns() const override;
  int64_t earliest_unix_ns() const override;
  int64_t latest_unix_ns() const override;
  Duration disagreement() const override;
  // This node's vote. With the median in its place, the nodes would only confirm each other's errors.
  int64_t system_unix_ns() const { return system_.unix_ns(); }

  // What that node's system clock shows now.
  void note_peer(const control::ClusterMap& map, Id128 node, int64_t its_unix_ns);
  bool has_votes() const { return !votes_.empty(); }
  // About once a second. Without it, earliest_unix_ns() stops.
  void update(const control::ClusterMap& map);

  // Of a single node: how far its clock is ahead of what it should show. None: it has not jumped.
  std::optional<Duration> jump() const { return jump_; }
  // The system clock is right.
  void accept_jump();

  // What the next process needs to recognize a jump.
  struct State {
    Time at{};
    int64_t expected_unix_ns = 0;
    int64_t confirmed_unix_ns = 0;
    Duration unmeasured{};
    bool jumped = false;
  };
  State state() const;
  enum class Boot : bool { same, other };
  // Before the first update().
  void restore(const State& state, Boot boot);

 private:
  // cairn-allow(lock): all reactors read the time, and one changes these values about once a second
  using Shared = std::atomic<int64_t>;
  struct Vote {
    int64_t offset = 0;
    Time at{};
  };

  int64_t system_offset() const { return system_.unix_ns() - monotonic_.now().ns; }
  void update_alone(Duration elapsed);
  void count_votes(const control::ClusterMap& map);
  void confirm(int64_t offset);

  const WallClock& system_;
  const Clock& monotonic_;
  Shared expected_offset_;
  Shared earliest_offset_;
  Shared latest_offset_;
  Shared spread_ns_{0};  // between the two middle votes
  // The bound in case the monotonic clock jumps too, or nobody confirms the time any more.
  Shared earliest_limit_unix_ns_{0};
  // cairn-allow(lock): as above
  std::atomic<bool> agreed_{false};  // other nodes have confirmed expected_offset_
  Time updated_;
  Duration unmeasured_{};  // this much time may have passed that expected_offset_ lacks
  std::optional<Duration> jump_;
  std::map<Id128, Vote> votes_;
};

}  // namespace cairn::cluster
