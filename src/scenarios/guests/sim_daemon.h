// SimDaemon: one incarnation of `cairn volume serve`, without its socket. It has a network address of its own.
//
// Faults: it is unplugged, or cut off from one node; it is killed, and its last writes may arrive seconds later.
#pragma once

#include "block/guest_session.h"
#include "scenarios/cluster/cluster_world.h"

namespace cairn::scenarios {

class SimDaemon {
 public:
  SimDaemon(ClusterWorld& world, mem::Pool& pool, SimLoop& loop, const block::DirectClient& own);

  Task<Result<void>> open(bool incoming = false) { return session_.open({}, incoming, requests_.token()); }
  block::HeldVolume& volume() { return session_.volume(); }
  block::GuestSession& guests() { return session_; }
  // Cancelled when the process ends.
  Scope& requests() { return requests_; }

  void set_unplugged(bool unplugged) { world_.net.set_unplugged(address_, unplugged); }
  void cut_off_from(const ClusterMachine& machine) { world_.net.cut(address_, machine.address()); }
  void hold_up(Duration time);
  // Its code runs on until close(), and nothing of that reaches the cluster.
  void kill();
  bool is_killed() const { return killed_; }
  Task<void> close();

 private:
  ClusterWorld& world_;
  Registry registry_;
  srpc::ChannelMetrics metrics_{registry_};
  Scope network_;
  const Net::Node address_;
  SimConnectors connectors_;
  client::SrpcClient client_;
  block::GuestSession session_;
  Scope requests_;
  bool killed_ = false;
};

}  // namespace cairn::scenarios
