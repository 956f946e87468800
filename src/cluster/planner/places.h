// Where the replicas of a cluster are, and where another one may go.
#pragma once

#include <cstdint>
#include <vector>

#include "cluster/survey.h"
#include "control/shard_loads.h"

namespace cairn::cluster {

// The shards that work, with all replicas that are not leaving. `groups` may lack the map's last ones.
control::ShardLoads loads_of(const Survey& survey, const control::Topology& topology,
                             const std::vector<GroupCondition>& groups);

// The nodes that can't take another replica of one group.
class Exclusion {
 public:
  Exclusion(const control::Topology& topology, engine::GroupId group)
      : topology_(topology), pool_(topology.map().groups[group.value].pool) {}

  void add_node_of(control::Slot slot) { nodes_.push_back(topology_.node_of(slot)); }
  void add_domain_of(control::Slot slot);

  uint32_t domain_count() const { return static_cast<uint32_t>(domains_.size()); }
  bool allows_domain_of(uint32_t node) const;
  // Valid as long as this is.
  control::ShardLoads::NodeFilter filter() const;

 private:
  const control::Topology& topology_;
  control::PoolId pool_;
  std::vector<uint32_t> nodes_;
  std::vector<uint32_t> domains_;
};

// How many failure domains have a working shard that the pool may use.
uint32_t usable_domains(const control::Topology& topology, const control::ShardLoads& loads, control::PoolId pool);

}  // namespace cairn::cluster
