#include "block/pool_losses.h"

#include <algorithm>

#include "base/assert.h"
#include "control/cluster_map.h"

namespace cairn::block {

PoolLosses::PoolLosses(const client::Client& client, const std::set<engine::GroupId>& unavailable) {
  // If either the catalog or a group goes back to before a layer was merged, the volume lacks that layer's old data.
  const control::GroupEntry* catalog = client.map().find_group(client.system_group());
  for (const engine::GroupId group : client.all_groups()) {
    const control::GroupEntry& entry = *client.map().find_group(group);
    const uint64_t epoch = unavailable.contains(group)
                               ? UINT64_MAX
                               : std::max({client.lost_chunks(group), entry.lost_writes, catalog->lost_writes});
    if (epoch == 0) continue;
    PoolLoss& pool = pools_[entry.pool];
    const engine::HashRange range = client.map().range_of(group);
    pool.epoch = std::max(pool.epoch, epoch);
    pool.groups[range.last] = {range.first, epoch};
  }
}

uint64_t PoolLosses::last_loss_of(LayerId layer) const {
  const auto pool = pools_.find(layer.pool());
  if (pool == pools_.end()) return 0;
  const auto window = layer.window();
  if (!window) return pool->second.epoch;
  const engine::HashRange range = engine::range_of_window(*window);
  const auto& groups = pool->second.groups;
  uint64_t last = 0;
  for (auto at = groups.lower_bound(range.first); at != groups.end() && at->second.first_hash <= range.last; ++at)
    last = std::max(last, at->second.epoch);
  return last;
}

bool PoolLosses::affect(const std::vector<LayerRecord>& chain) const {
  ASSERT(!chain.empty());
  const uint64_t loss = last_loss_of(chain.front().id);
  return std::ranges::any_of(chain, [&](const LayerRecord& layer) { return layer.since < loss; });
}

}  // namespace cairn::block
