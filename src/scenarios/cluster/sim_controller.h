// SimController: the real planners of replicas and sets, and the real health report, on the reports of a ClusterWorld's
// machines. etcd and the way of reports and maps are left out.
#pragma once

#include <vector>

#include "cluster/health.h"
#include "scenarios/cluster/cluster_world.h"

namespace cairn::scenarios {

class SimController {
 public:
  SimController(ClusterWorld& world, Duration rebuild_after)
      : world_(world), rebuild_after_(rebuild_after), reported_at_(world.machines.size()) {}

  cluster::Survey survey();
  cluster::Health health() { return cluster::health_of(survey()); }
  // One round. False: it had nothing to do.
  bool control();
  // Only its planners, which change the world's map.
  bool plan(const cluster::Survey& seen);

  // With one set, on the machines from `first` on.
  control::PoolId add_coded_pool(control::PoolEntry pool, uint32_t first);
  // Splits one of the pool's sets, if the controller would now.
  bool split_set(control::PoolId pool);

 private:
  // As "device remove" does.
  bool write_off_draining_devices(const cluster::Survey& seen);
  bool remove_drained_devices();

  ClusterWorld& world_;
  const Duration rebuild_after_;
  std::vector<Time> reported_at_;  // by machine
};

}  // namespace cairn::scenarios
