// CombinedWorld: a cluster with three pools, whose nodes run every service and the fault detector. The real replica
// planner and health report work on the nodes' real reports; etcd and the way of reports and maps are left out.
#pragma once

#include <vector>

#include "cluster/health.h"
#include "cluster/links/client_watch.h"
#include "scenarios/volume_world.h"

namespace cairn::scenarios {

class CombinedWorld {
 public:
  static constexpr const char* kSecondPool = "second";
  // It has one replica, and no data to keep. Work that goes through all groups must not stop at it.
  static constexpr const char* kScratchPool = "scratch";
  static constexpr uint8_t kScratchPoolNumber = 2;

  explicit CombinedWorld(const RunInput& input);
  CombinedWorld(const CombinedWorld&) = delete;
  CombinedWorld& operator=(const CombinedWorld&) = delete;
  ~CombinedWorld();

  uint32_t size() const { return volumes.size(); }
  ClusterMachine& machine(uint32_t number) { return *cluster.machines.at(number); }
  ClusterMachine& any_machine() { return machine(static_cast<uint32_t>(cluster.rng.below(size()))); }
  std::vector<engine::GroupId> redundant_groups() const;

  // Once, on all machines. Those that start later do the same.
  void start_services(object::BucketWorker::Options bucket_worker);
  void start(uint32_t number);

  // One round of the controller. False: it had nothing to do.
  bool control();
  // Splits a group, if the controller would now.
  bool split();
  cluster::Health health() { return cluster::health_of(survey()); }

  VolumeWorld volumes;
  ClusterWorld& cluster = volumes.cluster;

 private:
  cluster::Survey survey();
  void exchange_clocks();

  std::vector<Time> reported_at_;  // by machine
  // The cluster's gateway stands for a mount: nobody sends it maps.
  Registry mount_registry_;
  cluster::ClientWatch mount_links_;
};

}  // namespace cairn::scenarios
