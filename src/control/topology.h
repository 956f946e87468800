// Topology: an index of a cluster map for code that looks at all of it. It numbers nodes, devices, shards and failure
// domains, and says which devices a pool may use. Nodes and devices have their positions in the map as numbers.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "control/cluster_map.h"

namespace cairn::control {

// A ReplicaEntry, with the device's number instead of its id.
struct Slot {
  uint32_t device = 0;
  uint32_t shard = 0;

  auto operator<=>(const Slot&) const = default;
};

std::string_view name_of(FailureDomain domain);
// Whether nodes get it by a label.
constexpr bool is_labelled(FailureDomain domain) { return domain > FailureDomain::node; }
// The node's rack or zone, or its name. Empty: not set.
const std::string& label_of(const NodeEntry& node, FailureDomain domain);
// The fraction of its pool's chunks, or fragments, that the group gets.
double share_of(const ClusterMap& map, engine::GroupId group);

class Topology {
 public:
  // The map outlives the topology.
  explicit Topology(const ClusterMap& map);

  const ClusterMap& map() const { return map_; }

  // None: the map has no such shard.
  std::optional<Slot> find(const ReplicaEntry& place) const;
  // Of a shard that the map has.
  Slot slot_of(const ReplicaEntry& place) const;
  ReplicaEntry entry_of(Slot slot) const { return {.device = map_.devices[slot.device].id, .shard = slot.shard}; }
  // Below shard_count().
  size_t index_of(Slot slot) const { return first_shards_[slot.device] + slot.shard; }
  size_t shard_count() const { return first_shards_.back(); }
  uint32_t node_of(Slot slot) const { return nodes_[slot.device]; }
  uint32_t reactor_of(Slot slot) const {
    return (map_.devices[slot.device].first_shard + slot.shard) % map_.nodes[node_of(slot)].poll_groups;
  }

  std::vector<PoolId> pools() const;
  const PoolEntry& pool(PoolId pool) const { return map_.pools[pool.value]; }
  bool has_class_of(PoolId pool, uint32_t device) const;
  // The device has the pool's class, its node has the label of the pool's failure domain, and neither is draining.
  bool allows(PoolId pool, uint32_t device) const;
  // Equal for two devices that fail together.
  uint32_t domain_of(FailureDomain domain, uint32_t device) const;

 private:
  const ClusterMap& map_;
  std::map<Id128, uint32_t> devices_;
  std::vector<uint32_t> nodes_;       // by device
  std::vector<size_t> first_shards_;  // by device, and one more
  std::vector<uint32_t> racks_;       // by node
  std::vector<uint32_t> zones_;       // by node
};

}  // namespace cairn::control
