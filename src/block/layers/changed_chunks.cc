#include "block/changed_chunks.h"

#include <algorithm>

#include "base/assert.h"
#include "block/layers/mapped_chunks.h"
#include "client/losses.h"

namespace cairn::block {

uint64_t last_data_loss(const client::Client& client, control::PoolId pool) {
  uint64_t last = 0;
  for (engine::GroupId group; group.value < client.group_count(); ++group) {
    const control::GroupEntry& entry = *client.map().find_group(group);
    if (entry.pool == pool || group == client.system_group())
      last = std::max({last, entry.lost_writes, client::last_loss(client, group)});
  }
  return last;
}

ChangedChunks::ChangedChunks(const Catalog& catalog, const VolumeRecord& clone, const SnapshotRecord* base)
    : layers_(catalog.chain(clone.layer)) {
  if (base == nullptr || base->bytes > clone.bytes) return;
  const auto shared = std::ranges::find(layers_, LayerId{clone.layer.family, base->layer}, &LayerRecord::id);
  ASSERT(shared != layers_.begin());
  is_incremental_ = shared != layers_.end();
  layers_.erase(shared, layers_.end());
}

Task<Result<std::vector<uint32_t>>> ChangedChunks::list(client::Client& client, uint32_t first, uint32_t last,
                                                        client::CallContext context) const {
  return mapped_chunks(client, layers_, {first, last}, context);
}

}  // namespace cairn::block
