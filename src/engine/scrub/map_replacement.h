// MapReplacement: gives a chunk whose map is corrupt a new map, in new units. The chunk keeps its size and its last
// change, so the log is not involved. docs/design/corruption.md has the design.
//
// Invariant: the units are durable before the map is stored, and the map before an entry for the chunk is admitted.
#pragma once

#include <cstdint>

#include "engine/journal/journal.h"
#include "engine/shard/shard_state.h"

namespace cairn::engine {

// Each object is for one call, which changes nothing if the map has been loaded meanwhile.
class MapReplacement {
 public:
  // `stat` is the chunk's, from when the content was known to be current.
  MapReplacement(ShardState& state, Journal& journal, ChunkId id, const ChunkStat& stat);

  // `content` is the whole chunk. Pages of zeroes become holes. Errors: condition_failed (the chunk is different),
  // no_space, those of the device and the store.
  Task<Result<void>> with_content(mem::BufChain content, CancelToken token);
  // No page can be read afterwards. This takes one unit.
  Task<Result<void>> with_lost_pages();

 private:
  Result<Unit> take_unit(uint64_t keep_free);
  Task<Result<void>> write_units(mem::BufChain content, CancelToken token);
  Result<void> fence_on_error(Result<void> done);
  Task<Result<void>> store_map();
  // Frees the units unless the stored map references them.
  Task<Result<void>> finish(Result<void> prepared);

  ShardState& state_;
  Journal& journal_;
  const ChunkId id_;
  const ChunkPin pin_;
  Chunk chunk_;
  uint32_t units_in_hand_ = 0;  // zero once the map is stored
};

}  // namespace cairn::engine
