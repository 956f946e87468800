// DirtyLayer: the small writes between two checkpoints (dirty_pages.h).
//
// Pages lie in the order of their arrival, as in the journal, and a table by unit says where. A tree by home would miss
// the processor's cache a dozen times for each write, and hold everybody up for milliseconds when it is taken apart.
// A page that is replaced leaves a gap. Gaps are bounded as pages are: each has 4 KiB of the journal.
//
// Invariants: `places_` names exactly the entries of `arrivals_` that are no gaps, `size_` many, and has no unit
// without one. Gaps, and the first `shed_` entries, have no memory.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <queue>
#include <vector>

#include "engine/geometry.h"
#include "engine/space/unit_table.h"
#include "engine/types.h"
#include "mem/buf.h"

namespace cairn::engine {

struct DirtyPage {
  Lsn lsn{};  // where it lies in the journal
  uint32_t crc = 0;
  bool settled = false;  // written home, where it is read, by a checkpoint that hasn't come to its end
  mem::Buf buf;          // one page, or empty: to be read from the journal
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
  // Before a put() into the unit.
  void prefetch(Unit unit) const;

  // Null when it isn't here. Valid until the next change.
  const DirtyPage* find(HomePage home) const;
  bool has_any_of(Unit unit) const { return places_.contains(unit); }
  size_t size() const { return size_; }
  uint64_t memory_bytes() const { return memory_bytes_; }

  // False when the page isn't here.
  bool forget_memory(HomePage home);
  // Gives up the memory of the oldest pages until `bytes` are free or none is left; returns what was freed.
  uint64_t shed(uint64_t bytes);

  // For a layer that neither takes nor drops pages any more: each once, by ascending homes, then null. They stay.
  Arrival* next_home();
  // The page has been written home. Returns its memory, if it has any; the caller brings the cache up to date.
  mem::Buf settle(Arrival& arrival);
  void unsettle_all();
  // Puts all pages, oldest first, over those of `other`.
  void move_onto(DirtyLayer& other) &&;

 private:
  // Of a unit's pages in `arrivals_`. On a large volume most units have one page, and need no row.
  struct Places {
    uint16_t pages = 0;  // a bit for each that has one
    bool has_row = false;
    uint32_t at = 0;  // in `rows_` if it has a row, or else in `arrivals_`

    bool has(uint32_t page) const { return (pages >> page & 1) != 0; }
  };

  const uint32_t* place_of(HomePage home) const;
  const uint32_t& place_of(const Places& places, uint32_t page) const {
    return places.has_row ? rows_[places.at][page] : places.at;
  }
  // Returns what that frees.
  uint64_t give_up_memory(size_t place);
  void line_up();

  std::deque<Arrival> arrivals_;
  UnitTable<Places> places_;
  std::deque<std::array<uint32_t, kPagesPerUnit>> rows_;
  size_t size_ = 0;
  // A heap is sorted bit by bit. It still has what was dropped, and twice what has come again since.
  std::priority_queue<Unit, std::vector<Unit>, std::greater<>> units_;
  std::vector<Arrival*> going_home_;  // next_home()'s next, the first at the end
  size_t shed_ = 0;
  uint64_t memory_bytes_ = 0;
};

}  // namespace cairn::engine
