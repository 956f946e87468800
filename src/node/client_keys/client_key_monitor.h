// ClientKeyMonitor: reports expiring, expired and suspended client keys to `cairn health`. Only the node that manages
// the volumes does so, which makes each warning appear once.
#pragma once

#include <vector>

#include "base/alarms.h"
#include "node/cluster/agent.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/volumes/volume_keeper.h"
#include "reactor/scope.h"

namespace cairn::node {

class ClientKeyMonitor final : public NodeService {
 public:
  ClientKeyMonitor(const NodeContext& node, ClusterAgent& cluster, const VolumeKeeper& volumes);

  Task<Result<void>> start() override;
  Task<void> stop() override { co_await scope_.close(); }

 private:
  Task<void> watch();

  const NodeContext& node_;
  const VolumeKeeper& volumes_;
  std::vector<Alarm> alarms_;
  Scope scope_;
};

}  // namespace cairn::node
