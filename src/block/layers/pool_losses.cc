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
    uint64_t& last = epochs_[entry.pool];
    last = std::max(last, epoch);
  }
}

bool PoolLosses::affect(const std::vector<LayerRecord>& chain) const {
  ASSERT(!chain.empty());
  const auto loss = epochs_.find(chain.front().id.pool());
  return loss != epochs_.end() &&
         std::ranges::any_of(chain, [&](const LayerRecord& layer) { return layer.since < loss->second; });
}

}  // namespace cairn::block
