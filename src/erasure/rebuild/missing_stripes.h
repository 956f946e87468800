// MissingStripes: what a position lacks, or may lack, in bounded memory.
#pragma once

#include <set>

#include "engine/types.h"

namespace cairn::erasure {

struct MissingStripes {
  static constexpr size_t kMostNamed = 1024;

  std::set<engine::ChunkId> named{};
  bool any_other = false;  // only a comparison of all lists can tell
  bool certain = false;    // at least one is known to be missing

  bool empty() const { return named.empty() && !any_other; }
  void add(const engine::ChunkId& stripe) {
    if (named.size() == kMostNamed) any_other = true;
    any_other ? named.clear() : void(named.insert(stripe));
  }
  void merge(const MissingStripes& other) {
    any_other |= other.any_other;
    certain |= other.certain;
    if (any_other) named.clear();
    for (const engine::ChunkId& stripe : other.named) add(stripe);
  }
};

}  // namespace cairn::erasure
