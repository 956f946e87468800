#include "node/volumes/space_outlook.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/units.h"
#include "cluster/planner/places.h"

namespace cairn::node {
namespace {

// Writes in flight reserve more than they will use, so a shard refuses some before it is quite full.
bool refuses_writes(const cluster::ShardReport& shard) {
  return shard.free_bytes() < std::max(shard.total_bytes / 20, 16 * kMiB);
}

// With less, the pool counts as full. Small groups are not split, and must fit as a whole.
bool has_room_to_spare(const cluster::ShardReport& shard) {
  return shard.free_bytes() >= std::max(shard.total_bytes / 100 * 15, 64 * kMiB);
}

}  // namespace

SpaceOutlook::SpaceOutlook(cluster::Survey survey)
    : survey_(std::move(survey)),
      topology_(survey_.map),
      groups_(cluster::assess(survey_)),
      shards_(topology_.shard_count()) {
  for (const cluster::ShardReport* shard : survey_.shard_reports()) {
    const auto slot = topology_.find(shard->place);
    if (slot && shard->problem.empty()) shards_[topology_.index_of(*slot)] = {.report = shard, .slot = *slot};
  }
  for (const cluster::GroupCondition& group : groups_) {
    if (group.replicas.size() <= group.wanted) continue;
    for (const cluster::ReplicaCondition& replica : group.replicas)
      shards_[topology_.index_of(replica.slot)].has_moving_group |= replica.in_sync;
  }
  for (engine::GroupId id; id.value < groups_.size(); ++id) {
    if (!groups_[id.value].is_narrow) continue;
    for (const cluster::ReplicaCondition& replica : groups_[id.value].replicas)
      shards_[topology_.index_of(replica.slot)].narrow_groups.push_back(id);
  }
  // The space of a moved copy comes back when the new one is verified.
  for (const auto& [id, node] : survey_.nodes) {
    if (!node.report) continue;
    for (const cluster::DroppedReport& copy : node.report->dropped) {
      if (const auto slot = topology_.find(copy.place))
        shards_[topology_.index_of(*slot)].has_moving_group |= copy.obstacle.empty();
    }
  }
}

block::PoolSurvey SpaceOutlook::of_pool(control::PoolId pool) const {
  block::PoolSurvey found;
  if (pool.value >= survey_.map.pools.size()) return found;
  std::set<uint32_t> nodes;
  uint64_t shards = 0;
  uint64_t bytes = 0;
  for (const Shard& shard : shards_) {
    if (shard.report == nullptr || !topology_.allows(pool, shard.slot.device)) continue;
    nodes.insert(topology_.node_of(shard.slot));
    ++shards;
    bytes += shard.report->total_bytes;
    found.has_hard_disks |= shard.report->rotational;
  }
  if (shards == 0) return found;
  found.shard_bytes = bytes / shards;
  found.node_bytes = bytes / nodes.size();
  for (const engine::GroupId id : survey_.map.pools[pool.value].groups) {
    const cluster::GroupCondition& group = groups_[id.value];
    if (!group.leader || group.replicas.front().absent) found.unavailable.insert(id);
    for (const cluster::ReplicaCondition& replica : group.replicas) {
      const cluster::ShardReport* shard = shard_of(replica).report;
      if (shard != nullptr && !has_room_to_spare(*shard)) found.nearly_full.insert(id);
    }
  }
  return found;
}

SpaceOutlook::Destination SpaceOutlook::destination_of(engine::GroupId group,
                                                       const cluster::ReplicaCondition& replica) const {
  const control::FailureDomain domain = survey_.map.rule_of(group).domain;
  const cluster::GroupCondition& condition = groups_[group.value];
  cluster::Exclusion taken(topology_, group);
  for (const cluster::ReplicaCondition& other : condition.replicas) {
    if (topology_.domain_of(domain, other.slot.device) != topology_.domain_of(domain, replica.slot.device))
      taken.add_domain_of(other.slot);
  }
  // A surplus replica may be the destination.
  const bool has_surplus = taken.domain_count() >= condition.wanted;
  Destination found = Destination::none;
  for (const Shard& shard : shards_) {
    if (shard.report == nullptr || !has_room_to_spare(*shard.report)) continue;
    if (!topology_.allows(survey_.map.groups[group.value].pool, shard.slot.device)) continue;
    if (!has_surplus && !taken.allows_domain_of(shard.slot.device)) continue;
    if (topology_.node_of(shard.slot) == topology_.node_of(replica.slot)) return Destination::own_node;
    found = Destination::other_node;
  }
  return found;
}

bool SpaceOutlook::fits_without_node_of(engine::GroupId group, const cluster::ReplicaCondition& replica) const {
  cluster::Exclusion taken(topology_, group);
  for (const cluster::ReplicaCondition& other : groups_[group.value].replicas) {
    if (!other.absent && other.slot != replica.slot) taken.add_domain_of(other.slot);
  }
  for (const Shard& shard : shards_) {
    if (shard.report == nullptr || refuses_writes(*shard.report)) continue;
    if (topology_.node_of(shard.slot) != topology_.node_of(replica.slot) &&
        topology_.allows(survey_.map.groups[group.value].pool, shard.slot.device))
      taken.add_domain_of(shard.slot);
  }
  return taken.domain_count() >= groups_[group.value].wanted;
}

// This follows the planner: no replica moves while another catches up, and only some change nodes while another is
// absent.
Room SpaceOutlook::room_for_replica(engine::GroupId group, const cluster::ReplicaCondition& full) const {
  const Destination destination = destination_of(group, full);
  if (destination == Destination::none) return Room::none;
  bool is_delayed = false;
  for (const cluster::ReplicaCondition& other : groups_[group.value].replicas) {
    if (other.leaving) continue;
    if (!other.absent) {
      const cluster::ShardReport* shard = shard_of(other).report;
      is_delayed |= other.votes && !other.in_sync && !other.diverged && shard != nullptr && !refuses_writes(*shard);
    } else if (destination == Destination::other_node && !fits_without_node_of(group, full)) {
      // Its rebuild takes the only destination.
      if (other.absent_for >= survey_.rebuild_after && !other.rebuild_suspended) return Room::none;
      is_delayed = true;
    }
  }
  if (is_delayed) return Room::delayed;
  return shard_of(full).has_moving_group ? Room::coming : Room::possible;
}

// The balancer relieves the shard by moving the narrow volumes on it.
Room SpaceOutlook::room_from_narrow_groups(control::Slot full) const {
  Room best = Room::none;
  for (const engine::GroupId id : shards_[topology_.index_of(full)].narrow_groups) {
    for (const cluster::ReplicaCondition& replica : groups_[id.value].replicas) {
      if (replica.slot == full) best = std::min(best, room_for_replica(id, replica));
    }
  }
  return best;
}

Room SpaceOutlook::room_for_position(engine::GroupId group, const cluster::ReplicaCondition& full) const {
  if (shard_of(full).has_moving_group && destination_of(group, full) != Destination::none) return Room::coming;
  return room_from_narrow_groups(full.slot);
}

Room SpaceOutlook::room_for(engine::GroupId group) const {
  Room worst = Room::available;
  if (group.value >= groups_.size()) return worst;
  for (const cluster::ReplicaCondition& replica : groups_[group.value].replicas) {
    const Shard& shard = shard_of(replica);
    if (shard.report == nullptr || !refuses_writes(*shard.report)) continue;
    if (!groups_[group.value].position) {
      const Room own = room_for_replica(group, replica);
      worst = std::max(worst, own == Room::none ? room_from_narrow_groups(replica.slot) : own);
    } else if (!replica.leaving) {  // The source of a rebuild takes no writes.
      worst = room_for_position(group, replica);
    }
  }
  return worst;
}

}  // namespace cairn::node
