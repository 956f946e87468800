// What SurvivorSearch has found in a file system after a loss.
#pragma once

#include <cstdint>
#include <map>

#include "base/id.h"

namespace cairn::file {

struct ChunkReference {
  Id128 chunk{};
  uint64_t inode = 0;  // 0: only snapshots have the chunk
  uint64_t index = 0;
};

struct MissingChunks {
  uint64_t checked_loss = 0;
  // The chunks that were missing or unavailable after that loss, by their ids without the version.
  std::multimap<Id128, ChunkReference> suspects;
};

}  // namespace cairn::file
