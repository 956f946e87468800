// DiskFiller: fills one node's disk through the pool with one replica, while the other pools are in use.
#pragma once

#include "scenarios/combined/combined_world.h"

namespace cairn::scenarios {

class DiskFiller {
 public:
  explicit DiskFiller(CombinedWorld& world) : world_(world) {}

  // Until a write of one page is refused.
  void fill();
  // Deletes must succeed on the full disk.
  void empty();

 private:
  Task<Result<void>> write_chunks(ClusterMachine* machine);
  Task<Result<void>> delete_chunks(ClusterMachine* machine) const;

  CombinedWorld& world_;
  uint32_t chunks_ = 0;
};

}  // namespace cairn::scenarios
