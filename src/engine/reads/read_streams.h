// ReadStreams: recognises clients that read a chunk in order, and says how far ahead of them to read.
//
// A read that begins where an earlier one ended continues its stream; the next chunk of the same object follows the
// last byte of a full one. From the second read in order on, as much is read ahead as a growing window says. Whoever
// reads at random never continues anything, and so costs nothing but a look at a small table.
#pragma once

#include <array>
#include <cstdint>

#include "engine/types.h"

namespace cairn::engine {

// The chunk behind this one in its object.
ChunkId next_chunk(ChunkId chunk);

class ReadStreams {
 public:
  // `most_ahead`: bytes; 0 switches it off.
  explicit ReadStreams(uint32_t most_ahead) : most_ahead_(most_ahead) {}

  struct Advice {
    bool in_order = false;
    // To be read ahead now, as offsets from the chunk's beginning; what lies beyond kChunkBytes is in the next one.
    // Nothing when they are equal.
    uint32_t from = 0;
    uint32_t to = 0;
    uint32_t window = 0;  // grows with the length of the stream
  };
  // Of each read, in the order of their beginnings.
  Advice note(ChunkId chunk, uint32_t offset, uint32_t length);

 private:
  struct Stream {
    ChunkId chunk;
    uint32_t ahead = 0;     // up to here it was read ahead, from the chunk's beginning
    uint32_t window = 0;    // 0: one read so far
    uint64_t last_use = 0;  // number of a read
  };
  static constexpr size_t kStreams = 16;

  static constexpr size_t kNone = kStreams;

  size_t find(ChunkId chunk, uint32_t offset) const;
  size_t next_victim();

  const uint32_t most_ahead_;
  // Where the next read in order begins. By themselves, because every read looks through all of them.
  std::array<uint32_t, kStreams> next_{};
  std::array<Stream, kStreams> streams_;
  size_t hand_ = 0;
  uint64_t reads_ = 0;
};

}  // namespace cairn::engine
