// UnitSigner: condenses the units that a scrub reads into signatures, which the shard stores. Coded pools check their
// parity on these, without reading the data again.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "engine/types.h"

namespace cairn::engine {

// Longer chunks have no signature.
inline constexpr uint32_t kMaxSignedUnits = 16;

using UnitSignature = std::array<uint8_t, 4>;
// It is zero beyond the chunk's end.
using ChunkSignature = std::array<UnitSignature, kMaxSignedUnits>;
using ChunkSignatures = std::vector<std::optional<ChunkSignature>>;

// What to do about a chunk that no scrub has read since it was written.
enum class IfUnsigned : uint8_t { skip, read };

class UnitSigner {
 public:
  virtual ~UnitSigner() = default;

  virtual bool signs(const ChunkId& chunk) const = 0;
  // `pages` are the first whole pages of a unit. The others count as zeroes.
  virtual UnitSignature sign(std::span<const std::byte> pages) = 0;
};

}  // namespace cairn::engine
