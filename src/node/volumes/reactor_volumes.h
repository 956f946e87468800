// ReactorVolumes: the volumes of one reactor: the servers for hosts, the volumes, and their client under its lease.
#pragma once

#include "block/cluster_gateway.h"
#include "block/leased_client.h"
#include "block/volume_host.h"
#include "node/reactors/part_base.h"
#include "node/volumes/volume_front.h"

namespace cairn::node {

// What any reactor may ask of the first one, on which these run.
class VolumeControl {
 public:
  virtual Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, Time deadline) = 0;
  virtual Task<Result<void>> join_family(Id128 volume, Id128 relative, Time deadline) = 0;
  // See block::ClusterGateway.
  virtual void retire_name(Id128 name) = 0;

 protected:
  ~VolumeControl() = default;
};

class ReactorVolumes final : private block::CatalogKeeper {
 public:
  // All outlive it.
  struct Context {
    PartBase& part;
    Worker& first;
    VolumeControl& control;
    VolumeFront::Shared& fronts;
    client::Client& direct;
    client::SrpcClient::Context leased;
    Id128 node{};  // zero: this process stores no data
    block::Doubts* doubts = nullptr;
  };
  // Before the reactor runs.
  explicit ReactorVolumes(const Context& context);

  block::LeasedClient& client() { return client_; }
  block::VolumeHost& host() { return host_; }
  VolumeFront& front() { return front_; }
  block::OfferVoider& voider() { return voider_; }
  // Each reactor gets its own copy of what the step has captured.
  Task<Result<void>> run(block::LeasedReactors::ReactorStep step) { co_return co_await step(host_, client_); }
  // After the front has closed.
  Task<void> close();

 private:
  Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, client::CallContext context) override;
  Task<Result<void>> join_family(Id128 volume, Id128 relative, client::CallContext context) override;

  Reactor& reactor_;
  Worker& first_;
  VolumeControl& control_;
  block::LeasedClient client_;
  block::OfferVoider voider_;
  block::VolumeHost host_;
  VolumeFront front_;
};

}  // namespace cairn::node
