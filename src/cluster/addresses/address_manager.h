// AddressManager: brings the addresses in the cluster map to those at which the nodes listen. While the map has another
// address for this node, its replicas take no part, and it does this:
//
//   the map had this address   the other address                               action
//   not since the start        responds with this node's id                    stop: this is a copy
//   not since the start        does not                                        register, when etcd can be reached
//   yes                        is the one that this process took over from     stop: the original is back
//   yes                        responds, and took the place a second time      stop, so that the two don't take turns
//   yes                        otherwise                                       take the place back
//
// On the node's first reactor.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "cluster/addresses/node_probe.h"
#include "cluster/addresses/own_address.h"
#include "cluster/controller.h"
#include "cluster/recovery/witness.h"

namespace cairn::cluster {

class AddressManager {
 public:
  // All outlive the manager.
  struct Context {
    Reactor& reactor;
    OffloadPool& control_thread;
    const PeerWatch::Context& watch;
    Controller& controller;
    Witness& witness;
    Alarms& alarms;
    Semaphore& founding;  // held by whoever may start a new etcd
    std::function<void()> stop_node;
  };

  explicit AddressManager(Context context);

  void register_with(srpc::Server& server);
  // Before the controller and the witness start. `plane` outlives the manager.
  void start(ControlPlane& plane, OwnAddress own);
  void cancel() { scope_.cancel(); }
  Task<void> close() { return scope_.close(); }

  const OwnAddress& own() const { return own_; }
  // Looks for the nodes at `addresses`, and at the map's names and addresses, and enters what it finds. If etcd can't
  // be reached, that needs more than half of the nodes. Returns those that have moved.
  Task<Result<std::vector<control::NodeEntry>>> readdress(std::vector<std::string> addresses);

 private:
  using Nodes = std::map<Id128, control::NodeEntry>;

  const control::ClusterMap& map() const { return context_.watch.local.map(); }
  const control::NodeEntry& mapped() const { return *map().find_node(own_.node.id); }
  bool note_displacement();
  Task<void> run();
  Task<bool> must_give_way();
  Task<void> claim_place();
  Task<void> publish_host_name();
  Task<Result<Nodes>> find_nodes(std::vector<std::string> addresses);
  Result<control::ClusterMap> map_for_new_etcd(const Nodes& found) const;
  Task<Result<void>> readdress_by_names();
  Task<Result<srpc::Message<srpc::None>>> on_identify(srpc::CallContext& context, srpc::Message<srpc::None> request);

  const Context context_;
  srpc::ChannelMetrics metrics_;
  NodeProbe probe_;
  ControlPlane* plane_ = nullptr;
  OwnAddress own_;
  bool had_place_ = false;
  bool displaced_ = false;
  Time reclaimed_at_{INT64_MIN};
  Scope scope_;
};

}  // namespace cairn::cluster
