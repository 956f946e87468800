// VolumeKeeper: the node's volumes. Their manager lives on reactor 0, like the admin API that asks for it; each reactor
// has a VolumeHost, which its gateways use.
//
// The map says which Admission the node uses. That changes once, when a single node forms a cluster.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "admin/volume_forwarder.h"
#include "base/alarms.h"
#include "block/cluster_gateway.h"
#include "block/volume_manager.h"
#include "node/cluster/agent.h"
#include "node/network/node_ports.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/volumes/admission.h"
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
  using AdminHandler = ClusterAdmission::AdminHandler;

  VolumeKeeper(const NodeContext& node, const Part::Shared& shared, ClusterAgent& cluster, const NodePorts& ports);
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
  bool is_managing() const { return running_ && admission_->is_managing(); }

  bool forwards() const override { return admission_->forwards(); }
  Task<Result<std::string>> forward(std::string request, bool read_only) override {
    return cluster_.gateway().ask_manager(std::move(request), read_only);
  }
  std::string node_name(Id128 gateway) const override;
  Id128 own_node() const override { return node_.id(); }

 private:
  Task<Result<void>> on_all(Step step) override;
  Task<Result<void>> on_each(ReactorStep step) override;
  Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, Time deadline) override;
  Task<Result<void>> join_family(Id128 volume, Id128 relative, Time deadline) override {
    return admission_->join_family(volume, relative, deadline);
  }
  void retire_name(Id128 name) override { cluster_.gateway().retire_name(name); }

  void connect_reactors();
  void on_map();
  void add_health(cluster::NodeReport& report) const;
  // Only the node that manages the volumes has it.
  std::optional<Alarm> loss_alarm() const;
  Task<Result<void>> listen(Service service, Address at);
  Admission::Context admission_context();
  Admission* admission_by_map();
  Task<void> enter_cluster();
  Task<void> open_fronts(uint16_t number);

  const NodeContext& node_;
  const NodePorts& ports_;
  StorageNode& storage_;  // of reactor 0
  AdminHandler admin_;
  bool running_ = false;
  VolumeFront::Shared fronts_;
  PerReactor<ReactorVolumes> reactors_;
  VolumePlacer placer_;
  block::VolumeManager manager_;
  LocalAdmission local_{admission_context()};
  ClusterAdmission cluster_;
  Admission* admission_ = admission_by_map();
  Scope converting_;
};

}  // namespace cairn::node
