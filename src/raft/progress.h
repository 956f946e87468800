// Progress: what a leader knows of another member, and how much it sends it.
//
//             taken                  the log doesn't reach back to `next`
//   probe ──────────────▶ stream       ─────────▶ copy ──────▶ probe      (it has copied the state)
//     ▲                     │
//     └─────────────────────┘  refused, or lost
//
// A probe is one request at a time; a stream is as many as the limits allow, each beginning where the one before ended,
// in the hope that all arrive.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/time.h"
#include "raft/types.h"

namespace cairn::raft {

struct Progress {
  enum class State : uint8_t { probe, stream, copy };

  // Invariant: match < next.
  Index match{};  // its log is the leader's up to here, and durable
  Index next{1};  // what it gets next
  State state = State::probe;
  // It answered a request that was sent then: at that time it followed this leader.
  Time confirmed{INT64_MIN};
  // Since then it has answered without a gap, and has said that it may lead. Never: it doesn't now.
  Time fit_since = Time::never();
  bool may_lead = true;  // as it said last
  // Requests on their way. Those of an earlier flight don't count any more.
  uint32_t flight = 0;
  uint32_t requests = 0;
  uint64_t bytes = 0;
  Time sent_at{INT64_MIN};  // the last Append
  Duration latency{};       // of Appends: a moving average
  bool silent = false;      // it didn't answer: nothing but heartbeats until it does
  bool quiet = false;       // it has accepted the order to go quiet, and the leader has not woken up since

  void probe_from(Index from) {
    state = State::probe;
    next = std::max(from, match + 1);
    ++flight;
    requests = 0;
    bytes = 0;
  }
};

}  // namespace cairn::raft
