// Stripe: the fragments that are coded together. Each is one chunk, whose id has its position and the stripe's number
// in place of a chunk number.
#pragma once

#include <algorithm>
#include <cstdint>

#include "control/sets.h"
#include "erasure/striping.h"

namespace cairn::erasure {

inline constexpr uint32_t kMaxStripes = 1 << 24;

// A bit for each position.
using Positions = uint32_t;
constexpr Positions position_bit(uint32_t position) { return Positions{1} << position; }
inline Positions all_positions(control::ErasureCode code) { return position_bit(code.width()) - 1; }

struct Stripe {
  engine::ChunkId id;
  control::ErasureCode code;
  uint32_t fragment_bytes = 0;
  uint32_t bytes = 0;  // of data

  // A rebuilt fragment may be longer.
  uint32_t length_at(uint32_t position) const {
    const uint32_t before = position < code.data ? position * fragment_bytes : 0;
    return std::min(fragment_bytes, bytes - std::min(bytes, before));
  }
};

// `first`: the id of stripe 0.
constexpr engine::ChunkId stripe_id(engine::ChunkId first, uint32_t number) {
  for (size_t i = 0; i < 3; ++i)
    first.bytes[engine::kPositionByte + 1 + i] = static_cast<uint8_t>(number >> (16 - 8 * i));
  return first;
}

// All stripes of one object or part.
struct StripeRun {
  engine::ChunkId first;
  control::ErasureCode code;
  Striping striping;
  uint64_t size = 0;

  uint64_t stripe_bytes() const { return uint64_t{code.data} * striping.fragment_bytes; }
  uint32_t count() const { return static_cast<uint32_t>((size + stripe_bytes() - 1) / stripe_bytes()); }
  Stripe at(uint32_t number) const {
    return {.id = stripe_id(first, number),
            .code = code,
            .fragment_bytes = number + 1 == count() ? striping.last_fragment_bytes : striping.fragment_bytes,
            .bytes = static_cast<uint32_t>(std::min(stripe_bytes(), size - number * stripe_bytes()))};
  }
};

}  // namespace cairn::erasure
