// VolumeNode: the block layer of one incarnation of a ClusterMachine, wired as node::VolumeKeeper wires it, and the
// connection of its hosts.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "block/cluster_gateway.h"
#include "block/lease_service.h"
#include "scenarios/cluster/cluster_world.h"

namespace cairn::scenarios {

class VolumeNode final : private block::LeasedReactors,
                         private block::VolumeHosts,
                         private block::CatalogKeeper,
                         private block::Exports::Listener {
 public:
  using Hosts = block::ClusterGateway::Hosts;

  // The machine has just started or, with connected hosts, has just formed the cluster.
  VolumeNode(ClusterWorld& world, ClusterMachine& machine, Hosts hosts = Hosts::none);
  VolumeNode(const VolumeNode&) = delete;
  VolumeNode& operator=(const VolumeNode&) = delete;
  // After the machine has stopped.
  ~VolumeNode() override;
  // Between the machine's begin_stop() and finish_stop().
  Task<void> close(ClusterMachine::End how);

  mem::Pool& pool() { return machine_.pool(); }
  bool serves() const { return connected_ && gateway_.health(); }
  bool manages() const { return election_.managing(); }
  // 0: it hasn't served yet.
  uint16_t number() const { return number_; }
  const block::Paths& paths() const { return volumes_.paths(); }
  Result<void> health() const { return gateway_.health(); }
  const block::VolumeManager& manager() const { return manager_; }
  block::VolumeManager& manager() { return manager_; }
  block::VolumeHost& host() { return volumes_; }
  // For work that uses these two. close() cancels and joins it.
  Scope& users() { return commands_; }
  // Null: it knows none of that name.
  std::shared_ptr<block::Volume> volume(std::string_view name) const;
  // "create NAME [WIDTH]", "snapshot VOLUME NAME", "forget VOLUME NAME", "clone VOLUME SNAPSHOT", "attach VOLUME",
  // "detach VOLUME", "admit HOST" or "expel HOST", by way of the manager.
  Task<Result<void>> admin(std::string command);

  // Hosts are connected until the gateway drops them or stops.
  bool connected() const { return connected_; }
  uint32_t drops() const { return drops_; }
  // Runs on the machine's loop, unless the connection ends first.
  void receive(std::function<Task<void>()> command);

 private:
  Task<Result<void>> on_each(ReactorStep step) override { co_return co_await step(volumes_, client_); }
  // A cluster's manager has no hosts of its own.
  Task<Result<void>> on_all(Step /*step*/) override { co_return Error(Errc::unsupported); }
  Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, client::CallContext context) override;
  Task<Result<void>> join_family(Id128 volume, Id128 relative, client::CallContext context) override;
  void targets_changed() override {}
  void reservation_changed(Id128 /*volume*/, const std::vector<block::ReservationNotice>& /*notices*/) override {}
  void paths_changed() override;

  Task<void> start(Hosts hosts);
  Task<void> serve_until(Id128 client, Time until);
  Task<void> note_number(uint16_t number);
  Task<std::string> answer_admin(std::string command);
  Task<void> run(std::function<Task<void>()> command, uint32_t drops);

  ClusterMachine& machine_;
  node::StorageNode& storage_;
  srpc::ChannelMetrics metrics_;
  block::LeasedClient client_;
  block::VolumeHost volumes_;
  block::VolumeManager manager_;
  block::LeaseService leases_;
  block::ClusterManager election_;
  block::ClusterGateway gateway_;
  uint16_t number_ = 0;
  bool connected_ = false;
  bool stopping_ = false;
  uint32_t drops_ = 0;
  Scope commands_;
};

}  // namespace cairn::scenarios
