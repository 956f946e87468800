// UnitPlacer: chooses the units for writes so that each chunk of a volume or file stays in few regions of the device.
//
// A write goes to the region in which its chunk has the most units and which has room. If there is none, the chunk
// opens one of the emptiest regions. All other allocations prefer the emptiest regions too, which leaves the rest of an
// opened region to its chunk for as long as there is a choice. Nothing is reserved or stored for that.
#pragma once

#include <array>
#include <cstdint>

#include "engine/maps/chunk_map.h"
#include "engine/space/fragmentation.h"
#include "engine/space/unit_allocator.h"

namespace cairn::engine {

class UnitPlacer {
 public:
  UnitPlacer(const UnitAllocator& allocator, FragmentedChunks& fragmented)
      : allocator_(allocator), fragmented_(fragmented) {}

  // The first of `count` adjacent free units for the slots from `slot` on, or kNoUnit if any units will do.
  // `chunk` is null if it doesn't exist yet.
  Unit choose(ChunkId id, const Chunk* chunk, uint32_t slot, uint32_t count);

 private:
  struct Opened {
    uint32_t chunk_hash = 0;
    Unit unit = kNoUnit;
  };

  // A run in the region of `goal`, as near to it as possible.
  Unit run_near(Unit goal, uint32_t count) const;
  Unit open_region(uint32_t slot, uint32_t count);

  const UnitAllocator& allocator_;
  FragmentedChunks& fragmented_;
  uint32_t next_region_ = 0;
  // The regions that were opened last, because a map doesn't show the writes that are in flight.
  std::array<Opened, 1024> opened_{};
};

}  // namespace cairn::engine
