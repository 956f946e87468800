// NodeService: something that starts and stops with the node, on one reactor or on all.
//
// A service is constructed on the main thread before any reactor runs, which is when it registers its metrics and SRPC
// methods. Its constructor takes the services that it needs, so those exist first, start first and stop last.
#pragma once

#include "base/status.h"
#include "reactor/task.h"

namespace cairn::node {

class NodeService {
 public:
  NodeService() = default;
  NodeService(const NodeService&) = delete;
  NodeService& operator=(const NodeService&) = delete;
  virtual ~NodeService() = default;

  // All four run on reactor 0, and may take any time.
  virtual Task<Result<void>> start() { co_return Result<void>(); }

  // The phases of a stop. Each ends on all services before the next begins. They also run on a service whose start has
  // failed or was not reached.
  //
  // Accepts no more clients, and completes their requests in flight.
  virtual Task<void> drain() { co_return; }
  // Ends the background work. The groups are still served.
  virtual Task<void> stop() { co_return; }
  // Releases the rest. No call waits for a quorum any more.
  virtual Task<void> close() { co_return; }
};

}  // namespace cairn::node
