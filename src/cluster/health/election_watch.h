// ElectionWatch: tells from successive surveys whether another one is worth waiting for. A group has no leader during a
// transfer of leadership, which takes several durable writes, and a survey can also miss both leaders.
#pragma once

#include <cstddef>
#include <set>

#include "cluster/survey.h"

namespace cairn::cluster {

class ElectionWatch {
 public:
  // True while groups elect leaders, or those have yet to hear from a voter. False as soon as a group without a leader
  // lacks the replicas for a quorum, or has one that has diverged.
  bool should_wait(const Survey& survey);

 private:
  std::set<size_t> seen_leaderless_;
};

}  // namespace cairn::cluster
