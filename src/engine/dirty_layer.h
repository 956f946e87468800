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
#include <boost/container/static_vector.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <queue>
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
  using OfOneUnit = boost::container::static_vector<Arrival, kPagesPerUnit>;

  // Replaces what was there.
  void put(HomePage home, DirtyPage page);
  void drop(HomePage home);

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
  const Arrival* next_home();
  // Takes out the oldest page and the others of its unit. There must be one.
  OfOneUnit take_oldest();
  // Puts all pages, oldest first, over those of `other`.
  void move_onto(DirtyLayer& other) &&;

 private:
  // Of a unit's pages in `arrivals_`.
  struct Places {
    uint16_t pages = 0;  // a bit for each that has one
    std::array<uint32_t, kPagesPerUnit> of{};

    bool has(uint32_t page) const { return (pages >> page & 1) != 0; }
    // The first page's, which has none then.
    uint32_t pop();
  };

  const uint32_t* place_of(HomePage home) const;
  // Returns what that frees.
  uint64_t give_up_memory(size_t place);

  std::deque<Arrival> arrivals_;
  UnitTable<Places> places_;
  size_t size_ = 0;
  // A heap is sorted bit by bit. It still has what was dropped, and twice what has come again since.
  std::priority_queue<Unit, std::vector<Unit>, std::greater<>> units_;
  Places going_home_;  // what next_home() has left of a unit
  size_t shed_ = 0;
  size_t oldest_ = 0;  // all before it are gaps
  uint64_t memory_bytes_ = 0;
};

}  // namespace cairn::engine
