// NodeMap: the cluster map as this node has stored it, the way to change it, and the moves of groups between the
// devices of a single node. On reactor 0.
//
// Invariant: the reactors get a map only after it is durable in the data directory.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "admin/node_view.h"
#include "cluster/etcd/control_plane.h"
#include "cluster/survey.h"
#include "node/groups/group_mover.h"
#include "node/groups/rebalancer.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/store/node_records.h"

namespace cairn::node {

// The part of the data directory's store that belongs to no shard.
inline constexpr const char* kControlPrefix = "control/";

class NodeMap final : public NodeService {
 public:
  // The cluster's controller, or that of a single node with redundancy.
  struct Planner {
    std::function<Task<Result<void>>(cluster::MapChange)> change;
    std::function<Task<cluster::Survey>()> survey;
    std::function<Task<Result<void>>(Id128 device, bool lost)> write_off;
  };

  NodeMap(const NodeContext& node, control::ClusterMap map, NodeRecord record, const OwnDevices& devices);

  // Waits for the records that are being written to devices.
  Task<void> stop() override { return records_.close(); }
  // Ends the changes in flight, and all else that waits with stopping().
  void cancel() { stopping_.cancel(Errc::closed); }
  CancelToken stopping() { return stopping_; }

  // The planner needs the map, so it comes later.
  void connect(Planner planner);
  bool has_planner() const { return planner_.has_value(); }
  Task<cluster::Survey> survey() const;
  // See cluster::Member::write_off().
  Task<Result<void>> write_off(Id128 device, bool lost) const;

  const control::ClusterMap& current() const { return mover_.map(); }
  // `edit` may run twice.
  Task<Result<void>> change(std::function<void(control::ClusterMap&)> edit);
  // On a single node: changes the format, pools or labels, and moves groups accordingly.
  Task<Result<void>> change_rules(std::function<void(control::ClusterMap&)> edit);
  Task<Result<void>> set_draining(Id128 device, bool on);
  // In a cluster: stores a newer map, and gives it to the reactors.
  Task<Result<void>> adopt(control::ClusterMap map) { return mover_.adopt(std::move(map)); }
  // For a map without this node, which the reactors could not serve.
  Task<Result<void>> store_only(control::ClusterMap map) { return records_.replace(std::move(map)); }

  uint32_t groups_on(Id128 device) const;
  // Those that the planner can give up: all in a cluster, else those with Raft or an erasure code.
  uint32_t replicas_on(Id128 device) const;
  // What it holds can be rebuilt from other devices, as far as the rules go.
  bool is_protected(Id128 device) const {
    return current().is_cluster() || (current().redundant_groups() > 0 && replicas_on(device) == groups_on(device));
  }
  admin::DrainStatus drain_status(Id128 device) const;

  kv::OrderedStore& control_store() { return *control_store_; }
  NodeRecords& records() { return records_; }
  GroupMover& mover() { return mover_; }
  Rebalancer& rebalancer() { return rebalancer_; }

 private:
  Registry store_registry_;  // not exported
  std::unique_ptr<kv::OrderedStore> control_store_;
  NodeRecords records_;
  GroupMover mover_;
  Rebalancer rebalancer_;
  std::optional<Planner> planner_;
  CancelSource stopping_;
};

}  // namespace cairn::node
