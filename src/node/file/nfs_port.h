// NfsPort: the node's NFS port, and its registration with rpcbind.
#pragma once

#include "gateway/nfs/rpcbind.h"
#include "node/settings.h"
#include "reactor/held_port.h"

namespace cairn::node {

class NfsPort {
 public:
  // A port that is in use is an error only if ports.nfs names it. Otherwise the node runs without NFS, since the
  // machine may have an NFS server of its own.
  Result<void> take(const NodeSettings& settings);
  // Not valid: this node serves no NFS.
  const Address& address() const { return port_.address(); }

  // When the reactors listen.
  Result<void> announce(const NodeSettings& settings, uint32_t reactors);
  void withdraw() { rpcbind_.remove(); }

 private:
  HeldPort port_;
  nfs::RpcbindRegistration rpcbind_;
};

}  // namespace cairn::node
