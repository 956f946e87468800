#include "replica/peers/stale_pages.h"

#include <algorithm>
#include <array>
#include <cstddef>

#include "base/crc32c.h"
#include "base/endian.h"
#include "engine/geometry.h"
#include "replica/group_host.h"

namespace cairn::replica {
namespace {

uint32_t page_residue(size_t sector_bytes, uint32_t seed, uint32_t final_xor) {
  static constexpr std::array<std::byte, engine::kPageBytes> kContent{};
  const size_t size = sector_bytes - sizeof(Le32);
  const Le32 trailer(~crc32c(kContent.data(), size, ~seed) ^ final_xor);
  uint32_t crc = 0;
  for (size_t at = 0; at < engine::kPageBytes; at += sector_bytes)
    crc = crc32c(&trailer, sizeof trailer, crc32c(kContent.data(), size, crc));
  return crc;
}

}  // namespace

bool is_crc_residue(uint32_t page_crc) {
  for (size_t sector_bytes = 512; sector_bytes <= engine::kPageBytes; sector_bytes *= 2) {
    for (const uint32_t seed : {0U, ~0U}) {
      if (page_crc == page_residue(sector_bytes, seed, 0) || page_crc == page_residue(sector_bytes, seed, ~0U))
        return true;
    }
  }
  return false;
}

raft::Index last_change_bound(const Group& group, engine::ChunkId chunk) {
  const ReplicaState& state = group.raft()->state();
  if (state.copying) return std::max({state.begin, state.copied_until, state.progress.seen});
  const auto stat = group.chunk_stat(chunk);
  const engine::Index local = stat ? stat->last_change : group.raft()->applied_index();
  return std::max(state.of_group(std::max(local, state.begin_local)), state.copied_until);
}

}  // namespace cairn::replica
