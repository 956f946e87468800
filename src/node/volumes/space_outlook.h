// SpaceOutlook: what one survey of the cluster says about the room for volumes.
#pragma once

#include <cstdint>
#include <vector>

#include "block/pool_survey.h"
#include "cluster/survey.h"
#include "control/topology.h"

namespace cairn::node {

// Of a group that has refused a write for lack of space. The worst of its replicas counts.
enum class Room : uint8_t {
  available,  // no shard of it is full
  coming,     // a group is moving off the full shard
  possible,   // another shard could take its replica
  none,
};

class SpaceOutlook {
 public:
  explicit SpaceOutlook(cluster::Survey survey);
  SpaceOutlook(const SpaceOutlook&) = delete;
  SpaceOutlook& operator=(const SpaceOutlook&) = delete;

  uint64_t epoch() const { return survey_.map.epoch; }
  block::PoolSurvey of_pool(control::PoolId pool) const;
  Room room_for(engine::GroupId group) const;

 private:
  struct Shard {
    const cluster::ShardReport* report = nullptr;  // null: it has failed, or its node does not respond
    control::Slot slot{};
    bool has_moving_group = false;
  };

  const Shard& shard_of(const cluster::ReplicaCondition& replica) const {
    return shards_[topology_.index_of(replica.slot)];
  }
  bool has_destination(engine::GroupId group, const cluster::ReplicaCondition& replica) const;

  const cluster::Survey survey_;
  const control::Topology topology_;
  const std::vector<cluster::GroupCondition> groups_;
  std::vector<Shard> shards_;
};

}  // namespace cairn::node
