// RepairedUnits: where recent repairs have moved shared units, so that the other users of such a unit can share its
// replacement. An entry is only a hint: the replacement may have been overwritten or freed since.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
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
    if (std::max(recent_.by_replaced.size(), recent_.sharable.size()) == kGenerationEntries)
      older_ = std::exchange(recent_, {});
    recent_.by_replaced[replaced] = replacement;
    recent_.sharable.insert(replacement.unit);
  }

  // A journal entry has reused the unit. Its replay accepts only later clones as other users, so a repair must not
  // share the unit, even if it is back in the same slot with the same bytes.
  void note_reuse(Unit unit) {
    for (auto* generation : {&recent_, &older_}) {
      if (!generation->sharable.empty()) generation->sharable.erase(unit);
    }
  }

  std::optional<Replacement> find(Unit replaced) const {
    for (const auto* generation : {&recent_, &older_}) {
      const auto found = generation->by_replaced.find(replaced);
      if (found != generation->by_replaced.end() && generation->sharable.contains(found->second.unit))
        return found->second;
    }
    return std::nullopt;
  }

 private:
  // The scrubber searches for the users of at most this many units at a time.
  static constexpr size_t kGenerationEntries = 4096;

  struct Generation {
    std::map<Unit, Replacement> by_replaced;
    std::set<Unit> sharable;
  };

  Generation recent_;
  Generation older_;
};

}  // namespace cairn::engine
