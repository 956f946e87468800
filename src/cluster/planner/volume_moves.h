// VolumeMoves: the changes that one plan makes for narrow volumes, on top of those of plan_replicas().
//
// A move only adds a replica, and names the one that it replaces. plan_replicas() drops that one in later rounds, with
// its usual checks, and gives the new replica the old one's rank.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "cluster/survey.h"
#include "control/shard_loads.h"

namespace cairn::cluster {

// Groups that one node is to lead: those of a gathered window, or any other single group.
using Bundle = std::span<const engine::GroupId>;

class VolumeMoves {
 public:
  // All outlive it. Changed groups of `map` get the epoch after the survey's.
  VolumeMoves(const Survey& survey, const std::vector<GroupCondition>& groups, control::ClusterMap& map);
  VolumeMoves(const VolumeMoves&) = delete;
  VolumeMoves& operator=(const VolumeMoves&) = delete;

  const Survey& survey() const { return survey_; }
  const control::Topology& topology() const { return topology_; }
  control::ShardLoads& loads() { return loads_; }
  const GroupCondition& condition(engine::GroupId group) const { return groups_[group.value]; }
  // Those with narrow volumes, without the groups that a single node moves by itself.
  std::vector<Bundle> bundles(control::PoolId pool) const;

  // Where its replicas will be when its move has ended, by rank. The first is the preferred leader.
  const std::vector<control::Slot>& places(engine::GroupId group) const { return places_[group.value]; }
  uint32_t leader_of(engine::GroupId group) const { return topology_.node_of(places(group).front()); }
  std::optional<control::Slot> place_on(engine::GroupId group, uint32_t node) const;
  std::vector<control::Slot> siblings_of(engine::GroupId group, Bundle bundle) const;

  // Nothing is in flight, and each replica is intact or absent.
  bool is_steady(engine::GroupId group) const;
  // The same without absent replicas.
  bool is_at_rest(Bundle bundle) const;
  bool takes_copies(uint32_t node) const;
  // The devices that the group's rule allows for the replica at `from`.
  control::ShardLoads::DeviceFilter targets_for(engine::GroupId group, control::Slot from) const;

  // These change steady groups.
  void move(engine::GroupId group, control::Slot from, control::Slot to);
  // Moves a replica from node `from` for each group that has none on node `to`. False: not all fit, and none moves.
  bool move_bundle(Bundle bundle, uint32_t from, uint32_t to);
  // Its replicas on these nodes get the first ranks.
  void rank_first(engine::GroupId group, std::span<const uint32_t> nodes);

 private:
  const Survey& survey_;
  const std::vector<GroupCondition>& groups_;
  control::ClusterMap& map_;
  const control::Topology topology_;
  control::ShardLoads loads_;
  std::vector<std::vector<control::Slot>> places_;  // by group
  std::vector<uint32_t> copies_;                    // in flight, by the receiving node
  std::vector<bool> wiped_;                         // by device
};

}  // namespace cairn::cluster
