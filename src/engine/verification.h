// The types of Shard::verify() and Shard::repair().
#pragma once

#include <array>
#include <cstdint>
#include <map>

#include "mem/buf.h"

namespace cairn::engine {

struct CorruptPage {
  uint32_t page = 0;  // in its chunk
  uint32_t crc = 0;   // of the right content
};

// By their numbers in the chunk.
using OfferedPages = std::map<uint32_t, mem::Buf>;

// What a series of verifications remembers, so that it reads a unit once even if many snapshots share it.
class Verification {
 public:
  // A bit for each page of the unit that was found intact.
  uint16_t& intact_pages(uint32_t unit) { return blocks_[unit / kBlockUnits][unit % kBlockUnits]; }
  void forget_units() { blocks_.clear(); }

  // The small writes from before the series are at their final locations.
  bool written_back = false;
  // No client waits for it, so its reads are background work.
  bool yields = false;

 private:
  static constexpr uint32_t kBlockUnits = 64;

  std::map<uint32_t, std::array<uint16_t, kBlockUnits>> blocks_;
};

}  // namespace cairn::engine
