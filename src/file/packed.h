// Packed: two members that codec.h stores in the bytes of the first one.
//
// It extends a released struct: while `high` is zero, the encoding is that of `low` alone.
#pragma once

#include <tuple>

namespace cairn::file {

template <unsigned LowBits, typename Low, typename High>
struct Packed {
  Low& low;  // Invariant: it fits into LowBits
  High& high;

  bool operator==(const Packed& other) const { return low == other.low && high == other.high; }
};

// For std::tuple_cat() in a struct's fields().
template <unsigned LowBits, typename Low, typename High>
auto tie_packed(Low& low, High& high) {
  return std::tuple(Packed<LowBits, Low, High>{low, high});
}

}  // namespace cairn::file
