// The hash that assigns chunks to groups. It is part of the on-disk format. The engine needs it to tell which chunks a
// split has given to a new group; control/placement.h has the rest of the placement.
#pragma once

#include <array>
#include <bit>
#include <cstdint>
#include <optional>

#include "base/big_endian.h"
#include "base/endian.h"
#include "engine/types.h"

namespace cairn::engine {

// Both ends are included.
struct HashRange {
  uint32_t first = 0;
  uint32_t last = UINT32_MAX;

  bool contains(uint32_t hash) const { return first <= hash && hash <= last; }
  bool overlaps(HashRange other) const { return first <= other.last && other.first <= last; }
  uint64_t size() const { return uint64_t{last} - first + 1; }
  bool operator==(const HashRange&) const = default;
};

// Uniform for identifiers that are random, and for ones that count.
inline uint32_t placement_hash(const Id128& id) {
  // The finalizer of MurmurHash3: each bit of the input flips each bit of the output with a probability near one half.
  const auto mix = [](uint64_t x) {
    x ^= x >> 33;
    x *= 0xff51afd7ed558ccd;
    x ^= x >> 33;
    x *= 0xc4ceb9fe1a85ec53;
    return x ^ x >> 33;
  };
  const auto halves = std::bit_cast<std::array<Le64, 2>>(id.bytes);
  return static_cast<uint32_t>(mix(halves[0] ^ mix(halves[1] + 0x9e3779b97f4a7c15)) >> 32);
}

// Ids that begin with this byte or a higher one have a version in bytes 8 to 11 (control::VersionedChunk).
inline constexpr uint8_t kFirstVersionedTag = 0xc0;

// In an object's chunk id: the position of a fragment in its stripe. Zero in a replicated pool.
inline constexpr size_t kPositionByte = 12;

// The versions of a chunk share units, so they must stay in one group: the version is not hashed. Neither is the
// position, so that the fragments of a stripe are in one set of groups.
inline uint32_t versionless_hash(ChunkId chunk) {
  if (chunk.bytes[0] >= kFirstVersionedTag) {
    for (size_t i = 8; i < 12; ++i) chunk.bytes[i] = 0;
  } else {
    chunk.bytes[kPositionByte] = 0;
  }
  return placement_hash(chunk);
}

// The upper 16 bits of a hash. All chunks of a narrow volume are in one window:
//
//   tag (8) | family: 1 1, window (16), random (38) | version (32) | number: 1, chunk of the volume (31)
//
// No other id has both marks. A wide volume's numbers are below 2^28, and a file system's families below 2^55 + 2^32.
using Window = uint16_t;
inline constexpr int kWindowShiftInFamily = 38;
inline constexpr uint64_t kNarrowFamilyMark = uint64_t{3} << 54;
inline constexpr uint32_t kNarrowNumberMark = uint32_t{1} << 31;

constexpr HashRange range_of_window(Window window) { return {uint32_t{window} << 16, uint32_t{window} << 16 | 0xffff}; }

// None: the chunk is not a narrow volume's.
inline std::optional<Window> window_of(const ChunkId& chunk) {
  const auto halves = std::bit_cast<std::array<Be64, 2>>(chunk.bytes);
  const uint64_t family = halves[0];
  const uint64_t number = halves[1];
  if (chunk.bytes[0] < kFirstVersionedTag || (family & kNarrowFamilyMark) != kNarrowFamilyMark ||
      (number & kNarrowNumberMark) == 0) {
    return std::nullopt;
  }
  return static_cast<Window>(family >> kWindowShiftInFamily);
}

// Decides the chunk's group. The chunks of a window have few different values, so hash tables use versionless_hash().
inline uint32_t chunk_hash(ChunkId chunk) {
  const std::optional<Window> window = window_of(chunk);
  if (!window) return versionless_hash(chunk);
  // Fibonacci hashing spreads consecutive numbers evenly. Unlike bit reversal, it also spreads the power-of-two strides
  // at which file systems put their metadata. Each family begins at its own offset.
  const auto words = std::bit_cast<std::array<Be32, 4>>(chunk.bytes);
  return range_of_window(*window).first | (uint32_t{words[3]} * 0x9e3779b9U + uint32_t{words[1]}) >> 16;
}

}  // namespace cairn::engine
