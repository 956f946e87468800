// Right bytes for pages that the device has spoiled, from the shard's RepairSource.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "engine/shard/shard_state.h"
#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::engine {

struct SpoiledPage {
  uint32_t page = 0;  // of the chunk
  uint32_t crc = 0;   // what its bytes must have
  std::byte* bytes = nullptr;
  uint32_t fingerprint = 0;

  bool is_matched_by(std::span<const std::byte> content) const;
};

// Fills in the pages (ascending) that the source has; true when these were all. Their memory stays in place meanwhile.
Task<bool> refetch(ShardState& state, ChunkId chunk, std::vector<SpoiledPage> pages, CancelToken token);

}  // namespace cairn::engine
