// GatewayPart: one reactor of a gateway in a process of its own: hosts on one side, the nodes' SRPC on the other.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "client/srpc_client.h"
#include "cluster/links/client_watch.h"
#include "node/directory/data_directory.h"
#include "node/reactors/part_base.h"
#include "node/volumes/reactor_volumes.h"

namespace cairn::node {

// None: the gateway needs no keys.
std::optional<srpc::KeyRing> gateway_keys_of(const NodeSettings& settings, const DataDirectory& directory);

class GatewayPart final : public PartBase, private client::SrpcClient::Connectors {
 public:
  // All outlive the part.
  struct Context {
    const Platform& platform;
    const DataDirectory& directory;
    const control::ClusterMap& map;
    Address node;  // where it is reached; what the map says may be an address of its own machine alone
    VolumeFront::Shared& fronts;
    VolumeControl& control;
    Worker* first;                     // null: this is the first part
    std::function<void()> join_again;  // GatewayLink::join_again, from any thread
  };
  GatewayPart(const Context& context, Core core);

  ReactorVolumes& volumes() { return volumes_; }
  client::SrpcClient& client() { return client_; }

  // The rest: on the worker's thread.
  void open();
  // As block::GatewayReactors has it.
  Task<void> lose();
  // Once, when no GatewayLink is left. Nodes are reached where the map says from then on.
  Task<void> enter_cluster(control::ClusterMap map);
  void set_map(const control::ClusterMap& map);
  Task<void> stop_serving(Duration grace);
  Task<void> close();

 private:
  std::unique_ptr<srpc::Connector> make(const control::NodeEntry& node, uint16_t poll_group) override;

  const std::string key_file_;
  std::optional<std::string> only_address_;  // overrides those of the map
  client::SrpcClient client_;
  block::Doubts doubts_;
  ReactorVolumes volumes_;
  std::optional<cluster::ClientWatch> links_;  // on the first reactor
  Scope background_{reactor()};
};

}  // namespace cairn::node
