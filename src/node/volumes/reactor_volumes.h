// ReactorVolumes: the volumes of one reactor: the servers for hosts, the volumes, and their client under its lease.
#pragma once

#include "block/leased_client.h"
#include "block/volume_host.h"
#include "node/reactors/part.h"
#include "node/volumes/volume_front.h"

namespace cairn::node {

// What any reactor may ask of reactor 0. `home` is the reactor that asks.
class VolumeControl {
 public:
  virtual Task<Result<void>> reserve(Reactor& home, Id128 volume, block::ReservationCommand command, Time deadline) = 0;
  virtual Task<Result<void>> join_family(Reactor& home, Id128 volume, Id128 relative, Time deadline) = 0;
  // See block::ClusterGateway.
  virtual void retire_name(Id128 name) = 0;

 protected:
  ~VolumeControl() = default;
};

class ReactorVolumes final : private block::CatalogKeeper {
 public:
  // Before the reactor runs.
  ReactorVolumes(Part& part, const Part::Shared& shared, VolumeFront::Shared& fronts, VolumeControl& control);

  block::LeasedClient& client() { return client_; }
  block::VolumeHost& host() { return host_; }
  VolumeFront& front() { return front_; }
  // After the front has closed.
  Task<void> close();

 private:
  Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, client::CallContext context) override;
  Task<Result<void>> join_family(Id128 volume, Id128 relative, client::CallContext context) override;

  Reactor& reactor_;
  VolumeControl& control_;
  block::LeasedClient client_;
  block::OfferVoider voider_;
  block::VolumeHost host_;
  VolumeFront front_;
};

}  // namespace cairn::node
