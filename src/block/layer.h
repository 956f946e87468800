// Layers: what a volume's data is made of. A snapshot ends a layer, which never changes again, and the volume goes on
// in a new one above it:
//
//   layer 1 ◄── layer 2 ◄── layer 4     the volume writes here
//      ▲           ▲
//   snapshot a  snapshot b ◄── layer 3  a clone of b writes here
//
// A layer has the chunks that were written since it began, each whole: the first write to a chunk clones it from the
// nearest layer below (no data moves). Layers that may share space are a family: those with a common ancestor, and
// those of volumes that began as copies of them. Its chunks of one number are in one group, whatever their layer.
//
// A chunk's id is a control::VersionedChunk: its version is the layer's number.
#pragma once

#include <compare>
#include <cstdint>

#include "control/placement.h"
#include "engine/types.h"

namespace cairn::block {

struct LayerId {
  uint64_t family = 0;  // below 2^56
  uint32_t number = 0;

  auto operator<=>(const LayerId&) const = default;

  engine::ChunkId chunk(uint32_t number_of_chunk) const {
    return control::VersionedChunk{.family = family, .version = number, .number = number_of_chunk}.id();
  }
  static LayerId of_chunk(const engine::ChunkId& chunk) {
    const auto id = control::VersionedChunk::of(chunk);
    return {.family = id.family, .number = id.version};
  }
  static uint32_t number_of_chunk(const engine::ChunkId& chunk) { return control::VersionedChunk::of(chunk).number; }
};

inline constexpr uint64_t kMaxFamily = (uint64_t{1} << 56) - 1;
// Chunk numbers have 32 bits, and a block address of 512 bytes must fit every protocol: 1 PiB is beyond any need.
inline constexpr uint64_t kMaxVolumeBytes = uint64_t{1} << 50;

}  // namespace cairn::block
