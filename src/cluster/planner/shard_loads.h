// ShardLoads: how many replicas each shard and node holds for its size, and where one more fits best.
//
// Identifiers hash evenly over groups, so groups grow alike and a count of replicas predicts the fill. Unlike bytes it
// is also right for a cluster that is still empty, and does not change while a copy is in flight.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "cluster/survey.h"

namespace cairn::cluster {

class ShardLoads {
 public:
  // Replicas per unit of capacity. The shard counts first, since the fullest shard ends all writing.
  struct Load {
    double shard = 0;
    double node = 0;
    auto operator<=>(const Load&) const = default;
  };
  using Filter = std::function<bool(const Id128& node, const control::ReplicaEntry& place)>;

  // Without any replicas.
  explicit ShardLoads(const Survey& survey);

  // `missing_bytes`: what is still to be copied there.
  void add(const control::ReplicaEntry& place, uint64_t missing_bytes);
  void remove(const control::ReplicaEntry& place);

  // With `more` replicas than it has. Infinite for a shard that is to hold none.
  Load load(const control::ReplicaEntry& place, uint32_t more = 0) const;
  // Of the allowed shards that work and have room for `bytes`, the one that is least loaded afterwards.
  std::optional<control::ReplicaEntry> best(uint64_t bytes, const Filter& allowed) const;

 private:
  struct Bin {
    double weight = 0;
    uint32_t replicas = 0;
  };
  struct ShardBin {
    Id128 node;
    Bin bin;
    uint64_t room_bytes = 0;
  };

  // Only shards that may hold replicas.
  std::map<std::pair<Id128, uint32_t>, ShardBin> shards_;
  std::map<Id128, Bin> nodes_;
};

}  // namespace cairn::cluster
