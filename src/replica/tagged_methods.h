// The methods that clients use with replicated groups, whose writes are tagged (write_tag.h). Reads are those of
// methods.h; its writes are served, too, and nobody can ask what became of them.
//
//   method        request: struct | tail           | data        reply
//   chunk_change  ChunkChange                      | payload     -
//   kv_change     KvChange       | frames          | or frames   -
//   write_outcome WriteOutcome                                   Outcome
//   group_leader  GroupOnly                                      LeaderFrame
//
// An error with unavailable, of any method, may name the leader (leader_hint.h).
#pragma once

#include "replica/methods.h"
#include "replica/write_tag.h"

namespace cairn::replica::methods {

struct TagFrame {
  Le64 client;
  Le64 sequence;
  Le64 done_below;
  Le64 term;
  Le64 floor;

  static TagFrame of(const WriteTag& tag) {
    return {tag.id.client, tag.id.sequence, tag.id.done_below, tag.term.value, tag.floor.value};
  }
  WriteTag get() const { return {{client, sequence, done_below}, raft::Term(term), raft::Index(floor)}; }
};

struct LeaderFrame {
  Le32 leader;
  Le64 term;
  Le64 floor;

  static LeaderFrame of(const LeaderHint& hint) { return {hint.leader.value, hint.term.value, hint.floor.value}; }
  LeaderHint get() const { return {raft::MemberId(leader), raft::Term(term), raft::Index(floor)}; }
};

// Any of the methods of methods.h that change a chunk, with the fields and the data that it has.
struct ChunkChangeRequest {
  enum class Kind : uint8_t { write = 1, update, compare_and_write, zero, discard, clone, clone_range, remove };
  Le32 group = {};
  TagFrame tag = {};
  Kind kind = Kind::write;
  Id128 chunk = {};
  Id128 source = {};
  Le32 offset = {};
  Le32 length = {};
};
struct ChunkChange {
  static constexpr srpc::MethodId kId{0x010b};
  static constexpr std::string_view kName = "chunk_change";
  using Request = ChunkChangeRequest;
  using Reply = srpc::None;
};

struct KvChangeRequest : KvBatchRequest {
  TagFrame tag;
};
struct KvChange {
  static constexpr srpc::MethodId kId{0x0204};
  static constexpr std::string_view kName = "kv_change";
  using Request = KvChangeRequest;
  using Reply = srpc::None;
};

struct WriteOutcomeRequest {
  Le32 group;
  TagFrame tag;
};
struct OutcomeReply {
  WriteOutcome outcome = WriteOutcome::unknown;
};
struct WriteOutcomeMethod {
  static constexpr srpc::MethodId kId{0x0402};
  static constexpr std::string_view kName = "write_outcome";
  using Request = WriteOutcomeRequest;
  using Reply = OutcomeReply;
};

// Any replica answers.
struct GroupLeader {
  static constexpr srpc::MethodId kId{0x0403};
  static constexpr std::string_view kName = "group_leader";
  using Request = GroupOnly;
  using Reply = LeaderFrame;
};

static_assert(sizeof(TagFrame) == 40 && sizeof(LeaderFrame) == 20 && sizeof(ChunkChangeRequest) == 85);
static_assert(sizeof(KvChangeRequest) == 56 && sizeof(WriteOutcomeRequest) == 44 && sizeof(OutcomeReply) == 1);

}  // namespace cairn::replica::methods
