#include "cluster/bucket_indexes.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/health_codes.h"

namespace cairn::cluster {

BucketIndexes possible_indexes(const control::ClusterMap& map, const Result<BucketIndexes>& listed) {
  BucketIndexes possible;
  const auto id_of = [](size_t number) { return control::PoolId(static_cast<uint8_t>(number)); };
  for (size_t index = 0; index < map.pools.size(); ++index) {
    if (map.pools[index].code || map.pools[index].removed) continue;
    for (size_t data = 0; data < map.pools.size(); ++data) {
      if (!listed || (listed->contains(id_of(data)) && listed->at(id_of(data)).contains(id_of(index))))
        possible[id_of(data)].insert(id_of(index));
    }
  }
  return possible;
}

void explain_removed_pools(const control::ClusterMap& map, const BucketIndexes& listed, Health& health) {
  const auto is_gone = [&map](control::PoolId pool) {
    return pool.value < map.pools.size() && map.pools[pool.value].removed;
  };
  const auto is_affected = [&](const auto& pools) {
    return is_gone(pools.first) || std::ranges::any_of(pools.second, is_gone);
  };
  if (std::ranges::none_of(listed, is_affected)) return;
  health.healthy = false;
  health.settled = false;
  health.problems.emplace_back(health_code::kPoolRemoved, "a bucket is in a pool that has been removed", Duration{},
                               "uploads to it fail",
                               "copy its objects to a new bucket, and remove it; to find it: cairn bucket list");
}

}  // namespace cairn::cluster
