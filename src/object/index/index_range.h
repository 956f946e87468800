// IndexRange: the part of a bucket's keys whose records are stored under one id, in that id's group.
//
//   bucket's id ["", "g") ──next──▶ id 2 ["g", "p") ──next──▶ id 3 ["p", "")
//
// Each range is laid out like a whole bucket (keys.h), and this is part of its b/ record, which every commit requires
// to be unchanged. The first range has the bucket's own id, and the only copy of its configuration.
//
// Invariants, as in a B-link tree:
// - `begin` and `end` only decrease, and keys move only to the next range. Whoever knows an outdated range therefore
//   finds a key's range by following `next`.
// - A key's records are deleted in the old range before the new one covers the key. So a record that is found is
//   current, however old the reader's view is. A reader that finds nothing must read the range's record again.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/id.h"

namespace cairn::object {

// The place of a key, or the one just before it.
struct IndexPosition {
  std::string key{};
  bool before = false;  // with an empty key: behind all keys
};

struct IndexSize {
  int64_t versions = 0;
  int64_t bytes = 0;

  bool operator==(const IndexSize&) const = default;
};

struct KeySpan {
  std::string begin{};
  std::string end{};  // exclusive; empty: behind all keys

  bool operator==(const KeySpan&) const = default;
};

struct IndexRange {
  Id128 bucket{};  // zero in the first range
  std::string begin{};
  std::string end{};  // exclusive; empty in the last range
  Id128 next{};
  // Usage records stay where they were written. Their sum plus this is the range's size.
  IndexSize received{};
  // Set until the first keys have arrived from that range; until then this one covers nothing.
  Id128 source{};

  // A split in progress (splitter.h).
  Id128 target{};
  int64_t versions_to_move = 0;
  // The keys of the current step, which take no writes. An empty beginning: there are none.
  std::string moving_begin{};
  std::string moving_end{};
  IndexSize moving{};      // known once they are copied
  bool cancelled = false;  // a step was given up, and the target may still have its copies

  // Of a split's target.
  std::string copied_from{};  // it has all records from this key on, and is about to begin there
  bool closed = false;        // it takes no more copies

  // Keys that may have gone missing in a loss (lost_keys.h). An empty beginning: none.
  KeySpan lost{};

  bool operator==(const IndexRange&) const = default;
  bool begins_after(const IndexPosition& at) const {
    return !source.is_zero() || (at.before ? !at.key.empty() && at.key <= begin : at.key < begin);
  }
  bool ends_before(const IndexPosition& at) const {
    return !end.empty() && (at.before ? at.key.empty() || at.key > end : at.key >= end);
  }
  bool covers(const IndexPosition& at) const { return !begins_after(at) && !ends_before(at); }
  bool is_moving(std::string_view key) const { return !moving_begin.empty() && key >= moving_begin; }
};

// The keys that a range covered at some time.
struct RangeKeys {
  Id128 range{};  // zero: any
  KeySpan span{};
};

// A range splits when it exceeds either.
struct IndexLimits {
  uint64_t versions = 500'000;
  uint64_t bytes = uint64_t{2} << 30;  // of small objects
};

}  // namespace cairn::object
