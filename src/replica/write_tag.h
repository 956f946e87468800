// What makes a write to a replicated group safe to retry: each attempt has a name, and is meant for one term.
// docs/design/replication.md has the reasons.
#pragma once

#include <cstdint>

#include "base/time.h"
#include "raft/types.h"
#include "reactor/cancel.h"

namespace cairn::replica {

// Of one attempt. It travels with the log entry to every replica, in memory only.
struct WriteId {
  uint64_t client = 0;      // random, one for each client incarnation; 0: the write has no name
  uint64_t sequence = 0;    // ascending within the client
  uint64_t done_below = 0;  // the client will never ask about its attempts in this group below this number
};

struct WriteTag {
  WriteId id;
  raft::Term term;    // only the leader of this term may log the attempt
  raft::Index floor;  // that leader's log had reached this index before the attempt was made

  bool is_set() const { return id.client != 0; }
};

enum class WriteOutcome : uint8_t {
  unknown = 0,  // this replica doesn't remember that part of the log
  applied = 1,
  dead = 2,  // it wasn't applied, and never will be
};

// What a replica knows about its group's leader.
struct LeaderHint {
  raft::MemberId leader;  // 0: none is known
  raft::Term term;
  raft::Index floor;  // for WriteTag; 0 unless the leader itself speaks
};

// One write on its way through a group.
struct WriteContext {
  // NOLINTNEXTLINE(google-explicit-constructor): most writes have nothing but a token
  WriteContext(CancelToken token = {}, const WriteTag& its_tag = {}) : cancel(token), tag(its_tag) {}
  // NOLINTNEXTLINE(google-explicit-constructor): a source is passed where a token is wanted
  WriteContext(CancelSource& source) : cancel(source) {}

  CancelToken cancel;
  WriteTag tag;
  uint64_t tenure = 0;  // RaftLog::tenure() before the write looked at any state; set by the group
  // For the LatencyProbe; never: it doesn't measure this write.
  Time arrived = Time::never();
  mutable Time durable = Time::never();  // on the leader's own device
};

}  // namespace cairn::replica
