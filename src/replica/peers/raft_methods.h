// What the replicas of a group send each other, on the channels between their nodes.
//
//   method        request: struct | tail                          | data                    reply: struct | tail
//   raft_ask      None            | a RaftQuestion for each group                           None | a RaftAnswer each
//   raft_append   RaftAppend      | an EntryFrame for each entry, | payload in whole pages, RaftTaken
//                                 | bodies if they fit            | bodies otherwise
//   raft_session  its id, or 0                                                              its id
//   raft_terms    the group and two members                                                 None | a TermHistory
//
// Small questions of all groups between two reactors share a message. docs/srpc/wire-format.md has the frame around it.
#pragma once

#include <string_view>

#include "base/endian.h"
#include "base/id.h"
#include "srpc/message.h"

namespace cairn::replica::methods {

struct RaftQuestion {
  static constexpr uint8_t kVote = 1;
  static constexpr uint8_t kHeartbeat = 2;
  static constexpr uint8_t kTrial = 1;   // of votes
  static constexpr uint8_t kCalled = 2;  // of votes
  Le32 group;
  Le32 to;
  Le32 from;
  uint8_t kind = 0;
  uint8_t flags = 0;  // of votes; of heartbeats their order
  uint8_t whole = 0;  // heartbeat: members that have all of the state
  uint8_t reserved = 0;
  Le64 term;
  Le64 index;         // vote: the candidate's last entry; heartbeat: commit
  Le64 value;         // vote: the term of that; heartbeat: settled
  Le64 settled_term;  // with Order::quiet: the session
};
static_assert(sizeof(RaftQuestion) == 48);

struct RaftAnswer {
  // For may_lead: it may, but its node is demoted.
  static constexpr uint8_t kDemoted = 2;
  // In `granted`, for a heartbeat.
  static constexpr uint8_t kAbstains = 2;

  Le16 error;           // Errc
  uint8_t granted = 0;  // the vote, or the order to go quiet
  uint8_t copying = 0;
  uint8_t may_lead = 0;
  Le64 term;
  Le64 commit;
  Le64 history_gap;  // WriteHistory::gap()
  Le64 room;         // bytes that its shard has left for clients
};
static_assert(sizeof(RaftAnswer) == 37);

struct RaftAsk {
  static constexpr srpc::MethodId kId{0x0501};
  static constexpr std::string_view kName = "raft_ask";
  static constexpr size_t kMost = srpc::kMaxMetadata / sizeof(RaftQuestion);
  using Request = srpc::None;
  using Reply = srpc::None;
};

struct RaftAppendRequest {
  Le32 group;
  Le32 to;
  Le32 from;
  Le32 entries;
  Le64 term;
  Le64 prev;
  Le64 prev_term;
  Le64 commit;
  Le64 settled;
};
static_assert(sizeof(RaftAppendRequest) == 56);

struct RaftTakenReply {
  Le64 term;
  Le64 last;
  Le64 room;  // as in RaftAnswer
  uint8_t taken = 0;
  uint8_t clients = 0;  // the follower's ClientState
  uint8_t reserved[6] = {};
};

struct RaftAppend {
  static constexpr srpc::MethodId kId{0x0502};
  static constexpr std::string_view kName = "raft_append";
  using Request = RaftAppendRequest;
  using Reply = RaftTakenReply;
};

struct SessionId {
  Le64 id;
};
// Opens or renews a QuietSession.
struct RaftSession {
  static constexpr srpc::MethodId kId{0x0503};
  static constexpr std::string_view kName = "raft_session";
  using Request = SessionId;
  using Reply = SessionId;
};

struct RaftTermsRequest {
  Le32 group;
  Le32 to;
  Le32 from;
};
static_assert(sizeof(RaftTermsRequest) == 12);
struct RaftTerms {
  static constexpr srpc::MethodId kId{0x0508};
  static constexpr std::string_view kName = "raft_terms";
  using Request = RaftTermsRequest;
  using Reply = srpc::None;
};

// One entry of the log; its index follows from its place in the message.
struct EntryFrame {
  static constexpr uint8_t kIdLost = 1;
  uint8_t kind = 0;  // engine::EntryKind
  uint8_t flags = 0;
  uint8_t reserved[2] = {};
  Le32 body_bytes;  // see entry_frames.h
  Le64 term;
  Id128 chunk;
  Le32 offset;
  Le32 length;
  Le64 client;  // WriteId
  Le64 sequence;
  Le64 done_below;
};
static_assert(sizeof(EntryFrame) == 64);

}  // namespace cairn::replica::methods
