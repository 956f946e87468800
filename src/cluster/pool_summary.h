// What a survey says about each pool: its rule, its space, and the state of its groups.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cluster/survey.h"
#include "cluster/tolerance.h"

namespace cairn::cluster {

// The first three are raw bytes of the pool's shards that answer, which other pools may share.
struct Capacity {
  uint64_t total_bytes = 0;
  uint64_t used_bytes = 0;
  uint64_t reserve_bytes = 0;
  // What clients can write to this pool alone, spread over its groups, until the first shard is full. With narrow
  // volumes, whose groups move to where the space is, until the shards are too full for that.
  uint64_t available_bytes = 0;
};

struct PoolSummary {
  std::string name{};
  uint32_t replicas = 1;
  control::FailureDomain domain = control::FailureDomain::node;
  std::string device_class{};
  Capacity capacity{};
  uint64_t stored_bytes = 0;  // one copy, without parity
  control::ErasureCode code{};
  uint32_t fragments_per_domain = 0;
  std::string index_pool{};  // of a coded pool
  std::vector<std::string> storage_classes{};
  bool for_new_buckets = false;
  bool follows_default = false;  // its replica count changes with that of the default pool
  Tolerance tolerance{};
  uint32_t groups = 0;
  uint32_t degraded_groups = 0;
  uint32_t unavailable_groups = 0;
  uint32_t misplaced_groups = 0;  // have a replica where the rule allows none
  struct Device {
    Id128 id{};
    std::string node{};
    std::string device_class{};
    uint32_t replicas = 0;
    uint64_t stored_bytes = 0;
  };
  std::vector<Device> devices{};  // those with a replica
};

// By pool number.
std::vector<PoolSummary> summarise_pools(const Survey& survey, const std::vector<GroupCondition>& groups);

// A replica is on a device that it must leave, or in one failure domain with another that it needs.
bool is_misplaced(const GroupCondition& group);

}  // namespace cairn::cluster
