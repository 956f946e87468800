// VolumeKeeper: the node's volumes. Their manager lives on reactor 0, like the admin API that asks for it; each reactor
// has a VolumeHost, which its gateways use.
//
// A single node's manager steers these hosts directly. In a cluster the node is a gateway like any other, and its
// manager works only while it is elected. The keeper goes from the one to the other when the map says so.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "admin/volume_forwarder.h"
#include "base/alarms.h"
#include "block/cluster_gateway.h"
#include "block/cluster_manager.h"
#include "block/gateway_service.h"
#include "block/lease_service.h"
#include "block/volume_manager.h"
#include "node/cluster/agent.h"
#include "node/network/node_ports.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/volumes/reactor_volumes.h"
#include "node/volumes/volume_placer.h"
#include "reactor/scope.h"

namespace cairn::node {

class VolumeKeeper final : public NodeService,
                           public admin::VolumeForwarder,
                           private VolumeControl,
                           private block::VolumeHosts,
                           private block::LeasedReactors {
 public:
  using AdminHandler = std::function<Task<std::string>(std::string)>;

  VolumeKeeper(const NodeContext& node, const Part::Shared& shared, ClusterAgent& cluster, const NodePorts& ports,
               srpc::rdma::Verbs& verbs);
  // For the admin requests that other nodes send to the elected manager. Before start().
  void handle_forwarded_with(AdminHandler handler) { admin_ = std::move(handler); }

  // In a cluster it waits for nobody: the ports of NVMe and iSCSI open when the volumes are known.
  Task<Result<void>> start() override;
  Task<void> drain() override;
  Task<void> stop() override;
  Task<void> close() override;

  block::VolumeManager& manager() { return manager_; }
  block::VolumeHost& first_host() { return reactors_.first().host(); }
  block::VolumeHost& host_of(Part& part) { return reactors_.of(part).host(); }
  // Whether this node's manager accepts changes.
  bool is_managing() const { return running_ && (in_cluster_ ? election_.managing() : manager_.known().has_value()); }

  bool forwards() const override { return in_cluster_; }
  Task<Result<std::string>> forward(std::string request, bool read_only) override {
    return gateway_.ask_manager(std::move(request), read_only);
  }
  std::string node_name(Id128 gateway) const override;
  Id128 own_node() const override { return node_.id(); }

 private:
  const control::ClusterMap& map() const { return storage_.groups().map(); }
  Task<Result<void>> on_all(Step step) override;
  Task<Result<void>> on_each(ReactorStep step) override;
  Task<Result<void>> reserve(Reactor& home, Id128 volume, block::ReservationCommand command, Time deadline) override;
  Task<Result<void>> join_family(Reactor& home, Id128 volume, Id128 relative, Time deadline) override;
  void retire_name(Id128 name) override;

  void connect_reactors();
  void on_map();
  void add_health(cluster::NodeReport& report) const;
  // Only the node that manages the volumes has it.
  std::optional<Alarm> loss_alarm() const;
  // See block::GatewayService.
  Task<void> serve_until(Id128 client, Time until);
  Task<void> expel(Id128 client);
  Task<Result<void>> listen(Service service, Address at);
  Task<void> hold_fronts();
  Task<Result<void>> start_alone();
  // Hosts retry a closed port, but give up on a target that is not found.
  Task<void> open_with_catalog();
  Task<void> enter_cluster(block::ClusterGateway::Hosts hosts);
  Task<void> open_fronts(uint16_t number);
  Task<Result<void>> reserve_here(Id128 volume, block::ReservationCommand command, Time deadline);
  Task<Result<void>> join_family_here(Id128 volume, Id128 relative, Time deadline);

  const NodeContext& node_;
  const NodePorts& ports_;
  StorageNode& storage_;  // of reactor 0
  AdminHandler admin_;
  bool running_ = false;
  bool in_cluster_ = false;
  Result<void> alone_health_;
  VolumeFront::Shared fronts_;
  PerReactor<ReactorVolumes> reactors_;
  VolumePlacer placer_;
  block::VolumeManager manager_;
  block::GatewayService gateway_service_;
  srpc::ChannelMetrics channel_metrics_;
  block::LeaseService leases_;
  block::ClusterManager election_;
  block::ClusterGateway gateway_;
  Scope converting_;
};

}  // namespace cairn::node
