// How many more failures a pool survives.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

struct Tolerance {
  enum class Limit : uint8_t { data, index, system_group };

  // Any so many of the pool's failure domains may fail now, and all of it can still be read.
  uint32_t failures = 0;
  control::FailureDomain domain = control::FailureDomain::node;
  Limit limit = Limit::data;          // the weakest part
  std::optional<Limit> blocked_by{};  // the index or the system group, if it is unavailable now
};

Tolerance tolerance_of(const control::Topology& topology, const std::vector<GroupCondition>& groups,
                       control::PoolId pool, const BucketIndexes& buckets);

// During a move within a node, the new replica gets its vote in the change that removes the old one. Returns the group
// before and after that change, which must both survive a failure; empty if no such change is pending.
std::vector<GroupCondition> sides_of_voter_swap(const control::ClusterMap& map, engine::GroupId id,
                                                const GroupCondition& group);

// Whether a pool with redundancy has devices as its failure domains.
bool relies_on_separate_disks(const control::ClusterMap& map);

}  // namespace cairn::cluster
