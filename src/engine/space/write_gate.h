// WriteGate: while a slow disk is saturated, clients' large writes wait here before they get a place in the journal.
// The journal acknowledges in order, so a small write or a vote would wait for all payload that was admitted before it.
//
// Each group may always have a few, so a group without a quorum blocks no other. Followers don't wait here.
#pragma once

#include <cstdint>
#include <map>

#include "engine/shard/shard_state.h"
#include "reactor/sync.h"

namespace cairn::engine {

class WriteGate {
 public:
  WriteGate(Loop& loop, const ShardState& state) : state_(state), idle_(loop) {}

  bool applies_to(const Entry& entry) const;
  // In order for each group. Errors: busy (see overload.h), the token's reason.
  Task<Result<void>> wait(GroupId group, CancelToken token);
  // Lets all writes go on to the admission, which refuses them.
  Task<void> close();

 private:
  bool has_room(GroupId group) const;
  Task<Result<void>> wait_in_line(GroupId group, CancelToken token);

  const ShardState& state_;
  std::map<GroupId, Semaphore> lines_;  // empty while no write waits
  uint32_t waiting_ = 0;
  Event idle_;
  bool closed_ = false;
};

}  // namespace cairn::engine
