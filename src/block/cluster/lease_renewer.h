// LeaseRenewer: passes a gateway's lease to every node, in that node's clock (LeaseService).
//
//   renewer.prepare();                    // then read the roster
//   renewer.renew(name, until);           // `until` counts from the start of that read
//
// A node's timestamp was taken before its reply arrived here. So "timestamp + (until - arrival)" passes on the node no
// later than `until` does here, however long any message takes. Only timestamps from before prepare() are used, which
// keeps this true if the gateway's clock stops, as in a suspended machine.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "block/cluster/cluster_methods.h"
#include "control/cluster_map.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "srpc/channel.h"

namespace cairn::block {

class LeaseRenewer {
 public:
  struct Context {
    Loop& loop;
    std::function<std::shared_ptr<srpc::Channel>(const control::NodeEntry&)> connect;
    // A node has appeared that can be given the lease only after another prepare().
    std::function<void()> on_new_node;
    // Takes the maps of nodes that are ahead. Null: maps come another way.
    std::function<Task<void>(control::ClusterMap)> take_map;
  };
  explicit LeaseRenewer(Context context)
      : context_(std::move(context)), renewed_(context_.loop), scope_(context_.loop) {}
  LeaseRenewer(const LeaseRenewer&) = delete;
  LeaseRenewer& operator=(const LeaseRenewer&) = delete;

  // Talks to this map's nodes from now on. `map` is the gateway's own, and outlives the renewer.
  void follow(const control::ClusterMap& map);
  void follow_none();
  void prepare();
  void renew(Id128 name, Time until);
  // More than half of the nodes have answered a call that was made at this time or later.
  Time quorum_contact() const;
  Task<void> close();

 private:
  struct ClockSample {
    Id128 incarnation{};  // zero: none
    Time there{};
    Time arrival{};
  };
  struct Node {
    std::string address;
    std::shared_ptr<srpc::Channel> channel;
    ClockSample latest{};
    ClockSample prepared{};
    methods::VolumesLeaseRequest grant{};
    Time contact{};
    CancelSource gone{};
  };
  Task<void> keep_renewing(std::shared_ptr<Node> node);
  Task<void> fetch_update(std::shared_ptr<Node> node);

  Context context_;
  std::map<Id128, std::shared_ptr<Node>> nodes_;
  const control::ClusterMap* map_ = nullptr;
  uint64_t map_epoch_ = 0;  // that `nodes_` follows
  bool fetching_ = false;
  uint64_t renewals_ = 0;
  Event renewed_;  // pulsed
  Scope scope_;
};

}  // namespace cairn::block
