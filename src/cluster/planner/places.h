// Where the replicas of a cluster are, and where another one may go.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "cluster/survey.h"
#include "control/shard_loads.h"

namespace cairn::cluster {

// The shards that work, with all replicas that are not leaving. `groups` may lack the map's last ones.
control::ShardLoads loads_of(const Survey& survey, const control::Topology& topology,
                             const std::vector<GroupCondition>& groups);

// Both leave the entry's epoch to the caller.
void add_member(control::GroupEntry& entry, const control::ReplicaEntry& place);
void swap_ranks(control::GroupEntry& entry, size_t a, size_t b);

// A node that returns gets its share back, so balancing waits for it. But a large cluster always lacks a few.
bool enough_nodes_are_up(const Survey& survey);
// The replica is absent, and is to leave anyway, so its replacement need not wait. But it may still return.
bool is_absent_and_departing(const Survey& survey, const control::Topology& topology, const ReplicaCondition& replica);

// The devices that can't take another replica of one group. A replica's host is its node, or its device if that is the
// group's failure domain.
class Exclusion {
 public:
  Exclusion(const control::Topology& topology, engine::GroupId group)
      : topology_(topology), rule_(topology.map().rule_of(group)) {}

  uint32_t host_of(uint32_t device) const {
    return topology_.domain_of(std::min(rule_.domain, control::FailureDomain::node), device);
  }
  void add_host_of(control::Slot slot) { hosts_.push_back(host_of(slot.device)); }
  void add_domain_of(control::Slot slot);

  uint32_t domain_count() const { return static_cast<uint32_t>(domains_.size()); }
  bool allows_domain_of(uint32_t device) const;
  // Valid as long as this is.
  control::ShardLoads::DeviceFilter filter() const;

 private:
  const control::Topology& topology_;
  control::ReplicaRule rule_;
  std::vector<uint32_t> hosts_;
  std::vector<uint32_t> domains_;
  std::vector<uint32_t> nodes_;  // of `domains_`, if the rule limits the replicas on a node
};

// How many replicas of a group, or fragments of a stripe, the pool's rule asks for, and how many it lets these devices
// take.
uint32_t wanted_places(const control::ClusterMap& map, control::PoolId pool);
uint32_t count_places(const control::Topology& topology, control::PoolId pool,
                      const control::ShardLoads::DeviceFilter& usable);
// The same for the devices with a working shard that the pool may use.
uint32_t usable_places(const control::Topology& topology, const control::ShardLoads& loads, control::PoolId pool);

// How many replicas or fragments the pool's devices could take under another rule.
uint32_t places_by_rule(const control::Topology& topology, control::PoolId pool, control::FailureDomain domain,
                        uint32_t per_domain);
// None: the coded pool does not fit, even with m fragments in each such domain.
std::optional<uint32_t> fewest_fragments_per_domain(const control::Topology& topology, control::PoolId pool,
                                                    control::FailureDomain domain);

// The other pools whose indexes refer to its objects, as far as the map tells: its index pool, and for a storage class
// those that buckets get by default. `buckets` adds to them.
std::set<control::PoolId> index_pools_of(const control::ClusterMap& map, control::PoolId pool,
                                         const BucketIndexes& buckets = {});

}  // namespace cairn::cluster
