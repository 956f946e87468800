// Reads from a follower (docs/design/replication.md).
//
//   client ── chunk_read_index ──▶ leader: the read takes effect here, and the reply names the chunk's version
//   client ── follower_read ─────▶ the follower on its own node: the bytes, if it has exactly that version
#pragma once

#include <string_view>

#include "replica/methods.h"

namespace cairn::replica::methods {

// The chunk is the same after each entry from `changed` to `applied`.
struct ReadIndex {
  Le64 term;  // of the leader
  Le64 changed;
  Le64 applied;
};
static_assert(sizeof(ReadIndex) == 24);

// Errors: as for chunk_read.
struct ChunkReadIndex {
  static constexpr srpc::MethodId kId{0x010c};
  static constexpr std::string_view kName = "chunk_read_index";
  using Request = ChunkReadRequest;
  using Reply = ReadIndex;
};

struct FollowerReadRequest {
  ChunkReadRequest read;
  ReadIndex index;
};
static_assert(sizeof(FollowerReadRequest) == sizeof(ChunkReadRequest) + sizeof(ReadIndex));

// No error says anything about the chunk: the client asks the leader then.
struct FollowerRead {
  static constexpr srpc::MethodId kId{0x010d};
  static constexpr std::string_view kName = "follower_read";
  using Request = FollowerReadRequest;
  using Reply = srpc::None;
};

}  // namespace cairn::replica::methods
