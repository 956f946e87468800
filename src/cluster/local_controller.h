// LocalController: the control loop of a single node that has redundant groups. It carries out the same plans as a
// cluster's controller, on the node's own map.
#pragma once

#include <functional>

#include "cluster/etcd/control_plane.h"
#include "cluster/local_node.h"
#include "cluster/survey.h"
#include "reactor/offload.h"
#include "reactor/scope.h"

namespace cairn::cluster {

class LocalController {
 public:
  // All outlive the controller.
  struct Context {
    Reactor& reactor;
    OffloadPool& control_thread;
    LocalNode& local;
    std::function<Task<Survey>()> survey;
    std::function<Task<Result<void>>(MapChange)> change;
  };
  explicit LocalController(Context context);

  // It ends by itself when the node has formed a cluster.
  void start() { scope_.spawn(&LocalController::run, this); }
  // After a change of the map by somebody else.
  void wake() { wanted_.set(); }
  // Whoever holds it keeps the controller from changing the map.
  Semaphore& turn() { return turn_; }
  Task<void> close() { return scope_.close(); }

 private:
  Task<void> run();
  // Whether it is worth looking again soon.
  Task<bool> steer();

  const Context context_;
  Event wanted_;
  Semaphore turn_;
  Scope scope_;
};

}  // namespace cairn::cluster
