// LeaseService: a node's side of the gateways' leases (cluster_methods.h). It tells the time, and has all the node's
// reactors serve a gateway's client name until the time that the gateway names.
#pragma once

#include <functional>
#include <utility>

#include "block/cluster/cluster_methods.h"
#include "control/cluster_map.h"
#include "reactor/loop.h"
#include "reactor/sync.h"
#include "srpc/server.h"

namespace cairn::block {

class LeaseService {
 public:
  struct Context {
    Loop& loop;
    std::function<const control::ClusterMap&()> map;
    // srpc::Server::serve_until on every reactor.
    std::function<Task<void>(Id128 client, Time until)> serve_until;
  };
  explicit LeaseService(Context context)
      : context_(std::move(context)), incarnation_(Id128::random(context_.loop.rng())) {}
  LeaseService(const LeaseService&) = delete;
  LeaseService& operator=(const LeaseService&) = delete;

  // At poll group 0, before it serves. The service outlives the server's calls.
  void register_with(srpc::Server& server);
  // Before the node's reactors stop: no more leases are passed to them.
  Task<void> close();

 private:
  Task<Result<srpc::Message<methods::VolumesLeaseReply>>> lease(srpc::CallContext& call,
                                                                srpc::Message<methods::VolumesLeaseRequest> request);
  Task<Result<srpc::Message<srpc::None>>> map(srpc::CallContext& call, srpc::Message<srpc::None> request);

  Context context_;
  const Id128 incarnation_;  // a timestamp from before a reboot means nothing
  size_t granting_ = 0;
  Event granted_{context_.loop};  // set when granting_ returns to 0
  bool closed_ = false;
};

}  // namespace cairn::block
