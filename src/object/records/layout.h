// Layout: where an object's bytes lie: one run of data, or the runs of its parts one after the other, each cut into
// chunks or stripes. No data moves when parts become an object; this table is what a range is looked up in.
#pragma once

#include <cstdint>
#include <vector>

#include "object/records.h"

namespace cairn::object {

// Reads and writes go in pieces that end at multiples of this within a chunk.
inline constexpr uint32_t kPieceBytes = 1024 * 1024;
static_assert(engine::kChunkBytes % kPieceBytes == 0);

struct Piece {
  engine::ChunkId chunk;
  uint32_t offset = 0;
  uint32_t length = 0;
};

// The piece that starts `within` replicated data, at most `length` long.
Piece piece_at(DataId data, uint64_t within, uint64_t length);

class Layout {
 public:
  explicit Layout(DataRef data);
  explicit Layout(const PartTable& table);

  uint64_t size() const { return size_; }
  struct Span {
    DataRef run;
    uint64_t offset = 0;  // in the run
    uint64_t length = 0;
  };
  // The bytes of one run that start at `position` and end at `end` or before; position < end <= size().
  Span at(uint64_t position, uint64_t end) const;

 private:
  struct Run {
    DataRef data;
    uint64_t begin;  // Invariant: ascending, each where the one before ends; none is empty
  };
  std::vector<Run> runs_;
  uint64_t size_ = 0;
};

// The last byte that a replicated run has in this chunk. A group that went back may have only the chunk's beginning.
Piece last_byte_of_chunk(const DataRef& run, uint32_t number);

}  // namespace cairn::object
