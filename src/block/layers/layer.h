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
// A chunk's id is a control::VersionedChunk: its version is the layer's number. A family is in one pool.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>

#include "control/placement.h"
#include "engine/types.h"

namespace cairn::block {

// A family's number has its pool in the highest byte, and is random below that.
inline constexpr int kFamilyBits = 56;
inline constexpr uint64_t kFamilyMask = (uint64_t{1} << kFamilyBits) - 1;
constexpr uint64_t family_in(control::PoolId pool, uint64_t random) {
  return uint64_t{pool.value} << kFamilyBits | (random & kFamilyMask);
}

// A narrow family has this bit above its pool, and names a window (engine/placement_hash.h).
inline constexpr uint64_t kNarrowFamily = uint64_t{control::kMaxPools} << kFamilyBits;
constexpr uint64_t narrow_family_in(control::PoolId pool, engine::Window window, uint64_t random) {
  constexpr uint64_t kPerWindow = uint64_t{1} << engine::kWindowShiftInFamily;
  return kNarrowFamily | family_in(pool, engine::kNarrowFamilyMark | (window * kPerWindow + random % kPerWindow));
}
constexpr bool is_valid_family(uint64_t family) {
  return family < kNarrowFamily ||
         (family < 2 * kNarrowFamily && (family & engine::kNarrowFamilyMark) == engine::kNarrowFamilyMark);
}

struct LayerId {
  uint64_t family = 0;
  uint32_t number = 0;

  auto operator<=>(const LayerId&) const = default;

  control::PoolId pool() const { return control::PoolId(static_cast<uint8_t>(family % kNarrowFamily >> kFamilyBits)); }
  // None: the family is spread over all groups of its pool.
  std::optional<engine::Window> window() const {
    if ((family & kNarrowFamily) == 0) return std::nullopt;
    return static_cast<engine::Window>(family >> engine::kWindowShiftInFamily);
  }
  engine::ChunkId chunk(uint32_t number_of_chunk) const {
    return control::VersionedChunk{.tag = control::VersionedChunk::tag_of(pool()),
                                   .family = family & kFamilyMask,
                                   .version = number,
                                   .number = number_of_chunk | (window() ? engine::kNarrowNumberMark : 0)}
        .id();
  }
  // Where a listing begins whose first id is that of the chunk.
  engine::ChunkId before_chunk(uint32_t first) const {
    return first > 0 ? chunk(first - 1) : LayerId{family, number - 1}.chunk(UINT32_MAX);
  }
  static LayerId of_chunk(const engine::ChunkId& chunk) {
    const auto id = control::VersionedChunk::of(chunk);
    const uint64_t narrow = engine::window_of(chunk) ? kNarrowFamily : 0;
    return {.family = narrow | family_in(control::pool_of(chunk), id.family), .number = id.version};
  }
  static uint32_t number_of_chunk(const engine::ChunkId& chunk) {
    const uint32_t number = control::VersionedChunk::of(chunk).number;
    return engine::window_of(chunk) ? number & ~engine::kNarrowNumberMark : number;
  }
};

// Chunk numbers have 32 bits, and a block address of 512 bytes must fit every protocol: 1 PiB is beyond any need.
inline constexpr uint64_t kMaxVolumeBytes = uint64_t{1} << 50;

}  // namespace cairn::block
