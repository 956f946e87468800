#include "cluster/bucket_indexes.h"

#include <cstddef>
#include <cstdint>

namespace cairn::cluster {

BucketIndexes possible_indexes(const control::ClusterMap& map, const Result<BucketIndexes>& listed) {
  BucketIndexes possible;
  if (map.format < control::kRecoveryFormat) return possible;  // No bucket can be converted.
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

}  // namespace cairn::cluster
