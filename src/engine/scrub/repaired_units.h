// RepairedUnits: where recent repairs have moved shared units, so that the other users of such a unit can share its
// replacement. An entry is only a hint: the replacement may have been overwritten or freed since.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "engine/geometry.h"
#include "engine/types.h"

namespace cairn::engine {

class RepairedUnits {
 public:
  // A unit, and one slot that references it.
  struct Replacement {
    ChunkId chunk;
    uint32_t slot = 0;
    Unit unit;
  };

  void add(Unit replaced, Replacement replacement) {
    if (recent_.size() == kGenerationEntries) older_ = std::exchange(recent_, {});
    recent_[replaced] = replacement;
  }

  std::optional<Replacement> find(Unit replaced) const {
    for (const auto* generation : {&recent_, &older_}) {
      if (const auto found = generation->find(replaced); found != generation->end()) return found->second;
    }
    return std::nullopt;
  }

 private:
  // The scrubber searches for the users of at most this many units at a time.
  static constexpr size_t kGenerationEntries = 4096;

  std::map<Unit, Replacement> recent_;
  std::map<Unit, Replacement> older_;
};

}  // namespace cairn::engine
