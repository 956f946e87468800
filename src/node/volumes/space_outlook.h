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
  delayed,    // its replica's move may have to wait until another has returned or caught up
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
    std::vector<engine::GroupId> narrow_groups{};
  };

  const Shard& shard_of(const cluster::ReplicaCondition& replica) const {
    return shards_[topology_.index_of(replica.slot)];
  }
  enum class Destination : uint8_t { none, other_node, own_node };
  Destination destination_of(engine::GroupId group, const cluster::ReplicaCondition& replica) const;
  bool fits_without_node_of(engine::GroupId group, const cluster::ReplicaCondition& replica) const;
  Room room_for_replica(engine::GroupId group, const cluster::ReplicaCondition& full) const;
  Room room_from_narrow_groups(control::Slot full) const;
  Room room_for_position(engine::GroupId group, const cluster::ReplicaCondition& full) const;

  const cluster::Survey survey_;
  const control::Topology topology_;
  const std::vector<cluster::GroupCondition> groups_;
  std::vector<Shard> shards_;
};

}  // namespace cairn::node
