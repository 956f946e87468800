// RotationCoordinator: takes all nodes through a phase of a rotation, and serves the coordinators of other nodes. It
// keeps no state, so any node can continue what another has begun. On reactor 0.
//
// Nodes are called one at a time in the order of the map. So of two rotations that begin at once, the first node
// refuses one.
#pragma once

#include <string>
#include <vector>

#include "admin/key_rotator.h"
#include "node/rotation/node_secrets.h"
#include "srpc/channel.h"

namespace cairn::node {

class RotationCoordinator final : public NodeService, public admin::KeyRotator {
 public:
  RotationCoordinator(const NodeContext& node, NodeSecrets& secrets);

  Task<void> drain() override;

  std::string first_access_key() const override { return node_.directory.credentials().access_key; }
  Task<Result<Progress>> advance(Options options) override;
  Task<Result<void>> conclude(Options options) override;

 private:
  using Nodes = std::vector<control::NodeEntry>;
  using Reply = Result<cluster::RotationMessage>;

  // Both return the step and the pending work.
  Task<Reply> take_next_step(Nodes nodes, Options options);
  Task<Reply> choose_step(Nodes nodes, bool after_leak);
  Task<Result<void>> ask_all(Nodes nodes, cluster::RotationMessage request);
  Task<Result<void>> check_clients(Nodes nodes, bool force);
  Task<Reply> ask(control::NodeEntry node, cluster::RotationMessage request);
  Task<Reply> call(srpc::Channel* channel, Id128 node, cluster::RotationMessage request);
  Task<Result<srpc::Message<srpc::None>>> on_request(srpc::CallContext& context, srpc::Message<Id128> request);
  // SRPC may run without TLS, so messages are encrypted under the cluster key.
  Task<Result<mem::BufChain>> encrypt(cluster::RotationMessage message, Id128 node);
  Reply decrypt(const mem::BufChain& data, Id128 node) const;
  const control::ClusterMap& map() const { return part_.storage().groups().map(); }

  const NodeContext& node_;
  Part& part_;
  NodeSecrets& secrets_;
  srpc::ChannelMetrics metrics_;
  Semaphore advancing_{node_.home(), 1};
  CancelSource stopping_;
};

}  // namespace cairn::node
