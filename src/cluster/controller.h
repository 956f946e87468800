// Controller: a node's control loop. Each round it supervises the node's etcd member, renews its lease and takes the
// newest map. On the one node that etcd elects, it then surveys the cluster and carries out the planner's next step.
//
// Lives on the node's first reactor; everything that blocks goes to the control thread.
#pragma once

#include <optional>
#include <vector>

#include "base/metrics.h"
#include "cluster/etcd/control_plane.h"
#include "cluster/local_node.h"
#include "cluster/peer_watch.h"
#include "cluster/recovery/diverged_replicas.h"
#include "reactor/offload.h"
#include "reactor/scope.h"

namespace cairn::cluster {

class Controller {
 public:
  // All outlive the controller.
  struct Context {
    Reactor& reactor;
    Registry& registry;
    OffloadPool& control_thread;
    LocalNode& local;
    PeerWatch& peers;
    Id128 node;
  };
  explicit Controller(const Context& context);

  // Once, when the node is part of a cluster. `plane` outlives the controller.
  void start(ControlPlane& plane, control::NodeEntry self);
  // This node's etcd member has gone back to an earlier state, and must not vote with it.
  void distrust_etcd_member() { distrusts_member_ = true; }
  Task<void> close();

  Task<Survey> survey();
  // Why etcd could not be used in the last round, or "".
  const std::string& etcd_problem() const { return etcd_.problem; }
  bool etcd_member_failing() const { return member_failing_; }
  // Changes the map in etcd, and hands it to this node and the others. Errors: as ControlPlane::change.
  Task<Result<void>> change(MapChange change);
  // Starts a new etcd on this node with `map`, which names it as the only member.
  Task<Result<void>> found(ControlPlane& plane, control::ClusterMap map);

 private:
  Task<void> run();
  Task<Result<void>> poll();
  // Whether something is in flight that is worth looking at again soon.
  Task<bool> steer();
  Task<Result<void>> publish(control::ClusterMap map);

  const Context context_;
  ControlPlane* plane_ = nullptr;
  EtcdObservation etcd_;
  DivergedReplicas diverged_;
  bool member_failing_ = false;
  bool distrusts_member_ = false;
  control::NodeEntry self_;  // with the addresses at which this process listens
  Time etcd_failing_since_ = Time::never();
  std::vector<Id128> live_nodes_;
  control::ClusterMap followed_;                    // a copy for the control thread
  std::optional<control::ClusterMap> not_adopted_;  // etcd tells of each map once
  Gauge& epoch_gauge_;
  Gauge& unreachable_gauge_;
  Gauge& etcd_gauge_;
  Gauge& controller_gauge_;
  Gauge& degraded_gauge_;
  Gauge& unavailable_gauge_;
  Semaphore founding_;  // a round with the old map would stop the new etcd
  Event wanted_;
  Scope scope_;
};

}  // namespace cairn::cluster
