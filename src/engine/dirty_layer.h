// DirtyLayer: the small writes between two checkpoints (dirty_pages.h).
//
// Pages lie in the order of their arrival, as in the journal, and a table says where. A tree by home would miss the
// processor's cache a dozen times for each write, and hold everybody up for milliseconds when it is taken apart.
// A page that is replaced leaves a gap. Gaps are bounded as pages are: each has 4 KiB of the journal.
//
// Invariants: `places_` names exactly the entries of `arrivals_` that are no gaps, and `units_` counts them. Gaps, and
// the first `shed_` entries, have no memory.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <queue>
#include <utility>
#include <vector>

#include "engine/geometry.h"
#include "engine/types.h"
#include "engine/unit_table.h"
#include "mem/buf.h"

namespace cairn::engine {

struct DirtyPage {
  Lsn lsn{};  // where it lies in the journal
  uint32_t crc = 0;
  mem::Buf buf;  // one page, or empty: to be read from the journal
};

class DirtyLayer {
 public:
  struct Arrival {
    HomePage home{};
    DirtyPage page;
  };

  // Replaces what was there.
  void put(HomePage home, DirtyPage page);
  void drop(HomePage home);

  // Null when it isn't here. Valid until the next change.
  const DirtyPage* find(HomePage home) const;
  bool has_any_of(Unit unit) const { return units_.contains(unit); }
  size_t size() const { return places_.size(); }
  uint64_t memory_bytes() const { return memory_bytes_; }

  // False when the page isn't here.
  bool forget_memory(HomePage home);
  // Gives up the memory of the oldest pages until `bytes` are free or none is left; returns what was freed.
  uint64_t shed(uint64_t bytes);

  // Each home once, ascending; the pages stay. For a layer that takes no more pages.
  std::optional<HomePage> next_home();
  // Puts all pages, oldest first, over those of `other`.
  void move_onto(DirtyLayer& other) &&;
  // Oldest first. Gaps are among them, but those with memory are all pages of the layer.
  std::deque<Arrival> arrivals() && { return std::move(arrivals_); }

 private:
  // Returns what that frees.
  uint64_t give_up_memory(size_t place);

  std::deque<Arrival> arrivals_;
  PageTable<uint32_t> places_;
  UnitTable<uint8_t> units_;
  // A heap is sorted bit by bit. It still has what was dropped, and twice what has come again since.
  std::priority_queue<HomePage, std::vector<HomePage>, std::greater<>> homes_;
  size_t shed_ = 0;
  uint64_t memory_bytes_ = 0;
};

}  // namespace cairn::engine
