// Controller: a node's control loop, which surveys the cluster and carries out the planner's next step.
//
// The map has two stores. A single node changes its own, and plans only while it has redundant groups. In a cluster
// the map is in etcd: each round supervises the node's etcd member, renews its lease and takes the newest map, and only
// the node that etcd elects plans.
//
// Lives on the node's first reactor; everything that blocks goes to the control thread.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "base/metrics.h"
#include "cluster/etcd/control_plane.h"
#include "cluster/health/group_gauges.h"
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
    // Edits a single node's map.
    std::function<Task<Result<void>>(std::function<void(control::ClusterMap&)>)> change_alone;
  };
  explicit Controller(const Context& context);

  // `plane` outlives the controller. A single node has none, and calls this again when it has formed a cluster.
  void start(ControlPlane* plane, control::NodeEntry self);
  // Whoever holds it keeps a single node from planning.
  Semaphore& planning_alone() { return planning_alone_; }
  // This node's etcd member has gone back to an earlier state, and must not vote with it.
  void distrust_etcd_member() { distrusts_member_ = true; }
  Task<void> close();

  Task<Survey> survey();
  // Why etcd could not be used in the last round, or "".
  const std::string& etcd_problem() const { return etcd_.problem; }
  bool etcd_member_failing() const { return member_failing_; }
  // Changes the map in its store, and hands it to this node and the others. Errors: as ControlPlane::change.
  Task<Result<void>> change(MapChange change);
  // Starts a new etcd on this node with `map`, which names it as the only member.
  Task<Result<void>> found(ControlPlane& plane, control::ClusterMap map);

 private:
  Task<void> run();
  // These two return when the next round is due.
  Task<Time> round_alone();
  Task<Time> round_with_etcd();
  Task<Result<void>> poll();
  // These two return whether something is in flight that is worth looking at again soon.
  Task<bool> steer_or_resign();
  Task<bool> steer(const Survey* seen);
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
  const GroupGauges group_gauges_;
  uint64_t epoch_alone_ = 0;  // after the last round without etcd
  Duration pause_alone_{};
  Semaphore planning_alone_;
  Semaphore founding_;  // a round with the old map would stop the new etcd
  Event wanted_;
  Scope scope_;
};

}  // namespace cairn::cluster
