// SmbService: runs the Samba of this node, and reports its failures to health.
#pragma once

#include "gateway/smb/server.h"
#include "node/cluster/agent.h"
#include "node/file/smb_port.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "reactor/sync.h"

namespace cairn::node {

class SmbService final : public NodeService {
 public:
  SmbService(const NodeContext& node, ClusterAgent& cluster, const SmbPort& port, const Address& srpc);

  Task<Result<void>> start() override;
  // Samba's mounts need the node to release their locks.
  Task<void> drain() override;
  Task<void> wait_until_drained() { (void)co_await drained_.wait(); }

  smb::Server& server() { return server_; }

 private:
  void add_health(cluster::NodeReport& report) const;

  const NodeContext& node_;
  const SmbPort& port_;
  smb::Server server_;
  Event drained_;
};

}  // namespace cairn::node
