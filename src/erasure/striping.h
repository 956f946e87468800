// Striping: how a run of bytes is cut into stripes. It is stored with each reference to coded data.
//
//   stripe 0                                     last stripe
//   | 1 MiB | 1 MiB | 1 MiB | 1 MiB | P | Q |    | 128 KiB | 128 KiB | 44 KiB | empty | P | Q |
//
// The data fragments hold consecutive bytes. A parity fragment is as long as the first of them, and the others count as
// filled up with zeroes.
#pragma once

#include <cstdint>

#include "engine/types.h"

namespace cairn::erasure {

inline constexpr uint32_t kFragmentBytes = 1024 * 1024;

struct Striping {
  // Multiples of engine::kUnitBytes, up to kFragmentBytes. Zero: the data is replicated.
  uint32_t fragment_bytes = 0;
  uint32_t last_fragment_bytes = 0;  // of the last stripe

  explicit operator bool() const { return fragment_bytes != 0; }
  bool operator==(const Striping&) const = default;
};

}  // namespace cairn::erasure
