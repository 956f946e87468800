// What replicas ask each other, and what they answer.
//
// Each request is answered once, or lost. Its sender keeps it until then, so a reply needs no reference to it.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <variant>

#include "raft/outline.h"
#include "raft/types.h"

namespace cairn::raft {

struct VoteRequest {
  Term term;
  MemberId from;
  Index last;  // of the candidate's log
  Term last_term;
  // "Would you?": changes nothing, so that a replica which was cut off doesn't disturb those who have a leader.
  bool trial = false;
  // The leader has asked for it: those who hear from it may vote all the same.
  bool called = false;
};
struct VoteReply {
  Term term;
  bool granted = false;
};

struct Heartbeat {
  enum class Order : uint8_t {
    none = 0,
    copy = 1,       // the log doesn't reach back to what you have: copy the state
    take_over = 2,  // become the leader, if your log ends at `commit`
    quiet = 3,      // expect no more heartbeats while `session` is renewed, if your log ends at `commit`
  };
  Term term;
  MemberId from;
  Index commit;
  Index settled;  // everybody has the log up to here
  // With Order::copy, the term of that entry: the leader may not know how far the receiver's log is its own.
  Term settled_term{};
  Order order = Order::none;
  uint8_t whole = 0;     // voters that have all of the state and answer: those whose groups have few are copied first
  uint64_t session = 0;  // with Order::quiet; only drivers use it
};
struct HeartbeatReply {
  Term term;
  Index commit;           // that the sender knows of, and has: up to here its log is the leader's for sure
  bool may_lead = true;   // it has the whole state and isn't stopping
  bool copying = false;   // it takes no entries now
  bool quiet = false;     // it has accepted Order::quiet
  bool abstains = false;  // it may have lost entries that it had acknowledged
};

struct Append {
  Term term;
  MemberId from;
  Index prev;  // the entry before the first one
  Term prev_term;
  Index commit;
  Index settled;
  boost::container::small_vector<EntryInfo, 2> entries;
  uint32_t flight = 0;  // for the sender alone: see Progress

  Index last() const { return prev + entries.size(); }
};
struct AppendReply {
  Term term;
  bool taken = false;
  Index last;  // taken: the log is the leader's up to here. Otherwise: it may be, up to here
};

struct Request {
  MemberId to;
  std::variant<VoteRequest, Heartbeat, Append> what;
};

}  // namespace cairn::raft
