#include "node/groups/node_map.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/assert.h"

namespace cairn::node {

NodeMap::NodeMap(const NodeContext& node, control::ClusterMap map, NodeRecord record, const OwnDevices& devices)
    : control_store_(node.store.view(kControlPrefix, node.helpers, node.home(), store_registry_, "")),
      records_(node.home(), *control_store_, node.directory.path(), std::move(record), devices),
      mover_(node.home(), node.parts, records_, std::move(map), {}),
      rebalancer_(node.home(), mover_, {}) {}

void NodeMap::connect(Planner planner) {
  ASSERT(!has_planner());
  planner_ = std::move(planner);
}

Task<cluster::Survey> NodeMap::survey() const {
  ASSERT(has_planner());
  return planner_->survey();
}

Task<Result<void>> NodeMap::write_off(Id128 device, bool lost) const {
  ASSERT(has_planner());
  return planner_->write_off(device, lost);
}

Task<Result<void>> NodeMap::change(std::function<void(control::ClusterMap&)> edit) {
  // A planner must hear of the change at once.
  const bool is_planned = current().is_cluster() || (current().redundant_groups() > 0 && has_planner());
  if (!is_planned) co_return co_await mover_.change_map(std::move(edit), stopping());
  ASSERT(has_planner());
  co_return co_await planner_->change([&edit](control::ClusterMap& next) {
    edit(next);
    return Result<void>();
  });
}

Task<Result<void>> NodeMap::change_rules(std::function<void(control::ClusterMap&)> edit) {
  const auto own_groups = [](const control::ClusterMap& of) { return of.group_count() - of.redundant_groups(); };
  control::ClusterMap trial = current();
  ++trial.epoch;
  edit(trial);
  // A group that passes to the planner must not be on its way to another device.
  const bool hands_over = own_groups(trial) != own_groups(current());
  if (hands_over) co_await rebalancer_.rest();
  const Result<void> changed = co_await mover_.change_map(std::move(edit), stopping());
  if (hands_over) rebalancer_.go_on();
  if (own_groups(current()) > 0) rebalancer_.wake();
  co_return changed;
}

Task<Result<void>> NodeMap::set_draining(Id128 device, bool on) {
  return change([device, on](control::ClusterMap& next) {
    const auto entry = std::ranges::find(next.devices, device, &control::DeviceEntry::id);
    if (entry != next.devices.end()) entry->draining = on;
  });
}

// One that is on its way to the device counts, too: it will have to leave again.
uint32_t NodeMap::groups_on(Id128 device) const {
  const auto here = std::ranges::count_if(current().groups, [device](const control::GroupEntry& group) {
    return std::ranges::find(group.replicas, device, &control::ReplicaEntry::device) != group.replicas.end();
  });
  const auto& moving = rebalancer_.current();
  return static_cast<uint32_t>(here) + (moving && moving->move.to.device == device ? 1 : 0);
}

uint32_t NodeMap::replicas_on(Id128 device) const {
  return static_cast<uint32_t>(std::ranges::count_if(current().groups, [&](const control::GroupEntry& group) {
    return (current().is_cluster() || group.replicated() || current().code_of(group.pool)) &&
           std::ranges::count(group.replicas, device, &control::ReplicaEntry::device) > 0;
  }));
}

admin::DrainStatus NodeMap::drain_status(Id128 device) const {
  admin::DrainStatus status;
  const control::ClusterMap& map = current();
  const std::vector<uint64_t>& bytes = rebalancer_.group_bytes();
  for (uint32_t group = 0; group < std::min<size_t>(map.group_count(), bytes.size()); ++group) {
    if (map.groups[group].replicas.front().device == device) status.left_bytes += bytes[group];
  }
  if (const auto& current = rebalancer_.current(); current && current->from == device) {
    status.left_bytes -= std::min({status.left_bytes, current->progress.copied_bytes, current->progress.total_bytes});
  }
  if (const double speed = rebalancer_.speed(); speed > 0) {
    status.eta_seconds = static_cast<uint64_t>(static_cast<double>(status.left_bytes) / speed) + 1;
  }
  if (groups_on(device) == 0) return status;
  for (const auto& [group, trouble] : rebalancer_.stuck()) {
    if (map.groups[group.value].replicas.front().device == device) status.problem = trouble.why;
  }
  if (rebalancer_.problem()) status.problem = *rebalancer_.problem();
  return status;
}

}  // namespace cairn::node
