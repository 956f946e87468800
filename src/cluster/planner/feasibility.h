// Whether the replicas that a change of the map calls for can be placed: a dry run, before anything moves.
#pragma once

#include <string>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

// `next` has the survey's nodes, devices and groups, with other rules, labels or drains. What is unmet already does
// not count against it. Errors: condition_failed (too few failure domains), no_space.
Result<void> check_feasible(const Survey& survey, const control::ClusterMap& next);

// The replicas for the `count` groups of a new pool, as control::add_pool() takes them. Errors: as above.
Result<std::vector<std::vector<control::ReplicaEntry>>> place_pool(const Survey& survey, const control::PoolEntry& pool,
                                                                   uint32_t count);

// Says that the pool's rule needs more places than the `usable` ones (count_places()), and what to do about it.
struct Shortage {
  std::string what;
  std::string cure;
};
Shortage shortage_of(const control::Topology& topology, control::PoolId pool, uint32_t usable);

}  // namespace cairn::cluster
