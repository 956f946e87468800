// What a survey says about the sets of coded pools.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

using Set = std::span<const engine::GroupId>;

// Of all coded pools. Valid until the map changes.
std::vector<Set> sets_of(const control::ClusterMap& map);

// The last step of assess(): turns the conditions of single groups into those of positions. `report_of` gives the
// report of a position's owner, or null.
void assess_sets(const control::Topology& topology, std::vector<GroupCondition>& groups,
                 const std::function<const ReplicaReport*(engine::GroupId)>& report_of);

// How many of the set's other positions can be read.
uint32_t readable_others(const std::vector<GroupCondition>& groups, Set set, engine::GroupId group);

// k positions are complete, so no stripe needs a fragment of an absent holder.
bool can_do_without_absent(const control::ClusterMap& map, const std::vector<GroupCondition>& groups, Set set);

}  // namespace cairn::cluster
