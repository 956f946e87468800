// SecondCluster: another cluster that writes and prunes in the same bucket. It has the real repository, and no nodes.
//
// Fault model. Each backup has a new leader. The earlier ones are never cancelled, so only the fence stops them, and
// they may pause for seconds just after they have passed it. A store may fail with or without its effect. The cluster's
// records may roll back; without a recovery that says so, only while it has no request in flight.
#pragma once

#include <string>
#include <vector>

#include "scenarios/backups/backup_world.h"

namespace cairn::scenarios {

class SecondCluster {
 public:
  explicit SecondCluster(BackupWorld& world)
      : world_(world), rng_(world.cluster.rng), leaders_(world.cluster.gateway_loop()) {}
  SecondCluster(const SecondCluster&) = delete;
  SecondCluster& operator=(const SecondCluster&) = delete;
  ~SecondCluster();

  void start_backup();

 private:
  class Cell;

  void roll_back();
  Task<void> lead(uint64_t epoch);
  Task<Result<void>> back_up(uint64_t epoch);
  Task<Result<void>> upload(backup::Chain* chain);

  BackupWorld& world_;
  Rng& rng_;
  backup::ChainOwner owner_{.cluster = Id128{{10}}};
  uint64_t epoch_ = 0;
  std::vector<std::string> stored_{""};  // each value that the cell has had
  BackupContent content_;
  Scope leaders_;
};

}  // namespace cairn::scenarios
