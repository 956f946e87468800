// ScrubTurns: lets the shards of a slow disk scrub one at a time, in the order in which they ask. So they don't pull
// the head back and forth, and the rests between turns limit the scrub's share of the whole disk. Thread-safe.
#pragma once

#include <algorithm>
#include <mutex>
#include <vector>

#include "base/time.h"

namespace cairn::engine {

class ScrubTurns {
 public:
  struct Rest {
    Duration if_idle{};
    Duration if_clients_came{};  // since the previous turn ended
  };

  // Joins the line. Returns when to ask again, or zero if it is the turn of `shard`.
  Duration ask(const void* shard, Time now) {
    const Lock lock(mutex_);
    const auto ahead = std::ranges::find(line_, shard) - line_.begin();
    if (ahead == std::ssize(line_)) line_.push_back(shard);
    return std::max(rests_until_ - now, kPollInterval * ahead);
  }
  // Ends the turn, or the wait for it.
  void leave(const void* shard, Time now, Rest rest) {
    const Lock lock(mutex_);
    std::erase(line_, shard);
    rests_until_ = std::max(rests_until_, now + (clients_came_ ? rest.if_clients_came : rest.if_idle));
    clients_came_ = false;
  }
  void note_client_request() {
    const Lock lock(mutex_);
    clients_came_ = true;
  }

 private:
  // cairn-allow(lock): the shards of a slow disk may be on several reactors
  using Lock = std::lock_guard<std::mutex>;
  static constexpr Duration kPollInterval = milliseconds(4);

  Lock::mutex_type mutex_;
  std::vector<const void*> line_;
  Time rests_until_{};
  bool clients_came_ = false;
};

}  // namespace cairn::engine
