// ScrubBatch: the units of some chunks, which the scrub verifies in the order of their places on the device.
//
// It keeps a digest of each unit's checksums, in 20 bytes for each 64 KiB, so the maps need not stay in memory. The
// digests go stale as chunks change. A mismatch therefore only makes a unit suspect, and the current map decides.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "engine/scrub/verified_units.h"
#include "engine/shard/shard_state.h"
#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::engine {

class ScrubBatch {
 public:
  struct Shape {
    uint32_t reads = 1;
    uint32_t reads_in_flight = 1;
    uint32_t units_per_read = 1;
  };
  struct Findings {
    uint32_t reads = 0;
    std::set<std::pair<ChunkId, uint32_t>> suspects;  // by the unit's number in its chunk
  };

  ScrubBatch(ShardState& state, VerifiedUnits& verified) : state_(state), verified_(verified) {}

  // The chunk's map is loaded. Shared units that an earlier batch has verified are left out.
  void add(ChunkId chunk);
  bool has_units() const { return !entries_.empty(); }
  uint64_t memory_bytes() const { return entries_.size() * sizeof(Planned) + chunks_.size() * sizeof(ChunkVersion); }
  // After the last add().
  void seal();
  bool is_sealed() const { return sealed_; }

  // Goes on where the last call ended. A unit that several of the chunks share is read once.
  Task<Findings> verify_next(Shape shape, CancelToken token);
  bool is_done() const { return sealed_ && next_ == entries_.size(); }
  uint64_t read_units() const { return read_units_; }

  // A chunk of the batch may be deleted before its units are read, and a clone that no later batch has may keep them.
  // Their numbers in the clone are greater by `shift_units`, modulo 2^32.
  void note_clone(ChunkId source, ChunkId clone, uint32_t shift_units) { clones_[source].emplace(clone, shift_units); }
  // Where the noted clones may have this unit of the chunk.
  std::vector<std::pair<ChunkId, uint32_t>> clones_of(ChunkId chunk, uint32_t index) const;

 private:
  struct ChunkVersion {
    ChunkId id;
    Index last_change;
  };
  struct Planned {
    Unit unit;
    uint32_t digest = 0;
    uint32_t chunk = 0;  // in chunks_
    uint16_t pages = 0;
    uint16_t index = 0;  // of the unit in the chunk
    uint16_t fingerprinted = 0;
  };

  Task<void> read_runs(Shape shape, Findings* findings, CancelToken token);
  // Advances next_ over adjacent units, and returns a buffer for each.
  std::vector<mem::Buf> take_run(uint32_t max_units, mem::Buf first);
  Index last_change_of(ChunkId chunk) const;
  bool verify(const Planned& entry, std::span<const std::byte> bytes);

  ShardState& state_;
  VerifiedUnits& verified_;
  std::vector<ChunkVersion> chunks_;
  std::vector<Planned> entries_;
  std::map<ChunkId, std::set<std::pair<ChunkId, uint32_t>>> clones_;  // by source, with their shifts
  size_t next_ = 0;
  uint64_t read_units_ = 0;
  bool sealed_ = false;
};

}  // namespace cairn::engine
