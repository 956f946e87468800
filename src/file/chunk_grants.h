// ChunkGrants: the chunks that a leader has lately named to holders of client keys. A chunk's id does not tell its file
// system, or whether a snapshot has it, so the chunk's node asks here before it serves such a client.
#pragma once

#include <map>
#include <utility>

#include "file/protocol.h"

namespace cairn::file {

struct ChunkRights {
  uint8_t owns_family = 0;  // that never changes
  Le32 writable_ms{};
};

struct CheckChunk {
  static constexpr srpc::MethodId kId{0x0805};
  static constexpr std::string_view kName = "file_check_chunk";
  struct Request {
    Le32 group{};
    Id128 file_system{};
    Id128 chunk{};
  };
  using Reply = ChunkRights;
};
static_assert(sizeof(CheckChunk::Request) == 36 && sizeof(ChunkRights) == 5);

// The id without its version and number.
Id128 family_of_chunk(Id128 chunk);

class ChunkGrants {
 public:
  void note(const Request& request, const Reply& reply, Time arrived, Time now);
  // The file system may have a new snapshot. It can change until the grants from before have expired.
  void note_snapshot(Id128 file_system, Time now);
  bool may_change_snapshot(Id128 file_system, Time now) const;
  ChunkRights rights(Id128 file_system, Id128 chunk, Time now) const;
  void expire(Time now);

 private:
  using Expiries = std::map<std::pair<Id128, Id128>, Time>;  // by file system and id
  struct NewSnapshot {
    Time created{};
    Time writable_until{};
  };

  Expiries families_;
  Expiries writable_;
  std::map<Id128, NewSnapshot> snapshots_;  // by file system
};

}  // namespace cairn::file
