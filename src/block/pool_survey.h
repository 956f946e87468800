// What the placement of volumes needs from the node that it runs on, beside the cluster map.
#pragma once

#include <cstdint>
#include <set>

#include "control/placement.h"
#include "reactor/task.h"

namespace cairn::block {

struct PoolSurvey {
  // Mean capacities of the pool's shards and nodes. 0: unknown.
  uint64_t shard_bytes = 0;
  uint64_t node_bytes = 0;
  bool has_hard_disks = false;
  std::set<engine::GroupId> unavailable{};  // or without its preferred leader
  std::set<engine::GroupId> nearly_full{};
};

// The arguments of control::widen_window().
struct WindowWidth {
  control::PoolId pool{};
  engine::Window window = 0;
  uint32_t width = 0;
};

class PoolSurveyor {
 public:
  virtual Task<PoolSurvey> survey_pool(control::PoolId pool) = 0;
  // VolumeManager::missing_widths() may have a new entry.
  virtual void on_width_raised() = 0;

 protected:
  ~PoolSurveyor() = default;
};

}  // namespace cairn::block
