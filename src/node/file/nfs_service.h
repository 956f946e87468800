// NfsService: the NFS gateway on all reactors, with the lock manager and the floating addresses of the node.
//
// Invariant: the node holds floating addresses only while all its reactors listen.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "gateway/nfs/server.h"
#include "node/file/floating_addresses.h"
#include "node/file/nfs_port.h"
#include "node/file/smb_service.h"
#include "node/network/front.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"

namespace cairn::node {

class NfsService final : public NodeService {
 public:
  NfsService(const NodeContext& node, NfsPort& port, SmbService& smb);

  Task<Result<void>> start() override;
  Task<void> drain() override;

  // Empty: this node serves no NFS.
  std::string address() const { return floating_ ? port_.address().to_string() : std::string(); }
  // An error says why this node could not hold it.
  Task<Result<void>> check_floating_address(Address address);

 private:
  std::unique_ptr<Front<nfs::Server>> make_front(Part& part) const;

  const NodeContext& node_;
  NfsPort& port_;
  SmbService& smb_;
  PerReactor<Front<nfs::Server>> fronts_;
  std::optional<FloatingAddresses> floating_;
};

}  // namespace cairn::node
