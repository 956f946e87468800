// Backlogs: the reactors at which calls wait long and are still being served.
//
// The payloads that wait for a busy disk use up their server's memory and their channel's credits. Further calls then
// queue in SRPC, which knows nothing of disks: it refuses them or lets them time out. The responses to the calls ahead
// of them tell such a queue from a server that hangs.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "base/id.h"
#include "base/time.h"
#include "control/cluster_map.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::client {

class Backlogs {
 public:
  // A transfer that succeeds after this long has waited in a queue.
  static constexpr Duration kSlowCall = seconds(1);
  // A reactor without progress for this long has a fault, or no backlog.
  static constexpr Duration kLongestSilence = seconds(10);
  static constexpr uint64_t kWindowBytes = 8 << 20;

  // The map outlives it.
  explicit Backlogs(const control::ClusterMap& map) : map_(map) {}

  // For a slow success, or a refusal as overloaded.
  void note_progress(const control::ReplicaEntry& place, Time now);
  bool is_moving(const control::ReplicaEntry& place, Time now) const;
  // The reactor's send window, in bytes, for writes that can't afford to time out in its queue. It lives as long as
  // this object. Null unless the backlog is moving.
  Semaphore* window_of(const control::ReplicaEntry& place, Loop& loop);

 private:
  const control::ClusterMap& map_;
  std::map<std::pair<Id128, uint16_t>, Time> moving_until_;  // by node and poll group
  std::map<std::pair<Id128, uint16_t>, Semaphore> windows_;
};

}  // namespace cairn::client
