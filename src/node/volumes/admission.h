// Admission: how gateways come to serve this node's volumes, and how they are fenced. On reactor 0.
#pragma once

#include <functional>
#include <string>

#include "block/cluster_gateway.h"
#include "block/cluster_manager.h"
#include "block/gateway_service.h"
#include "block/lease_service.h"
#include "block/volume_manager.h"
#include "node/network/node_ports.h"
#include "node/services/node_context.h"

namespace cairn::node {

class Admission {
 public:
  // All outlive it.
  struct Context {
    const NodeContext& node;
    block::VolumeManager& manager;
    // Keep the ports closed while the volumes are unknown. Hosts retry a closed port, but give up on a missing target.
    std::function<Task<void>()> hold_fronts;
    std::function<Task<void>(uint16_t gateway)> open_fronts;
  };

  // Does not wait long for the volumes.
  virtual Task<Result<void>> start() = 0;
  // Before the ports close.
  virtual void prepare_stop() = 0;
  // Why hosts can't use this node.
  virtual Result<void> health() const = 0;
  // Whether this node's manager accepts changes.
  virtual bool is_managing() const = 0;
  // Whether admin requests about volumes go to an elected manager.
  virtual bool forwards() const = 0;
  virtual Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, Time deadline) = 0;
  virtual Task<Result<void>> join_family(Id128 volume, Id128 relative, Time deadline) = 0;

 protected:
  ~Admission() = default;
};

// A single node's manager steers its reactors directly, and expels other gateways at its own servers.
class LocalAdmission final : public Admission {
 public:
  explicit LocalAdmission(Context context);
  // Other gateways are told to follow the node into its cluster.
  Task<void> retire() { return gateways_.retire(); }
  Task<void> close();

  Task<Result<void>> start() override;
  void prepare_stop() override { context_.manager.cancel(); }
  Result<void> health() const override { return health_; }
  bool is_managing() const override { return context_.manager.known().has_value(); }
  bool forwards() const override { return false; }
  Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, Time deadline) override {
    return context_.manager.reserve(volume, std::move(command), {.deadline = deadline});
  }
  Task<Result<void>> join_family(Id128 volume, Id128 relative, Time deadline) override {
    return context_.manager.join_family(volume, relative, {.deadline = deadline});
  }

 private:
  Task<void> open_with_catalog();

  const Context context_;
  Result<void> health_;
  block::GatewayService gateways_;
  Scope scope_{context_.node.home()};
};

// In a cluster the node is a gateway with a lease like any other, and its manager works only while it is elected.
class ClusterAdmission final : public Admission {
 public:
  using AdminHandler = std::function<Task<std::string>(std::string)>;
  ClusterAdmission(Context context, const NodePorts& ports, block::LeasedReactors& reactors, AdminHandler admin);
  // In place of start(), with connected hosts, on the node that has formed the cluster.
  Task<void> enter(block::ClusterGateway::Hosts hosts);
  Task<void> close();
  block::ClusterGateway& gateway() { return gateway_; }

  Task<Result<void>> start() override;
  void prepare_stop() override { gateway_.hurry(); }
  Result<void> health() const override { return gateway_.health(); }
  bool is_managing() const override { return election_.managing(); }
  bool forwards() const override { return true; }
  Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, Time deadline) override {
    return gateway_.reserve(volume, std::move(command), deadline);
  }
  Task<Result<void>> join_family(Id128 volume, Id128 relative, Time deadline) override {
    return gateway_.join_family(volume, relative, deadline);
  }

 private:
  const Context context_;
  const NodeContext& node_ = context_.node;
  const NodePorts& ports_;
  srpc::ChannelMetrics metrics_{node_.parts.first().registry()};
  block::LeaseService leases_;
  block::ClusterManager election_;
  block::ClusterGateway gateway_;
  bool has_entered_ = false;
};

}  // namespace cairn::node
