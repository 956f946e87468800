#include "scenarios/cluster/sim_controller.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "cluster/planner/replica_planner.h"
#include "cluster/recovery/write_off.h"
#include "cluster/sets/set_planner.h"
#include "control/pools.h"
#include "control/sets.h"
#include "node/cluster/reactor_report.h"
#include "node/faults/fault_detector.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {

cluster::Survey SimController::survey() {
  cluster::Survey survey{.map = world_.map, .rebuild_after = rebuild_after_};
  survey.unix_s = static_cast<uint64_t>(world_.wall_clock().unix_ns() / seconds(1).ns);
  for (const auto& one : world_.machines) {
    Time& reported_at = reported_at_[one->number()];
    if (!one->running() || one->loop().frozen()) {
      survey.nodes[one->id()] = {.state = cluster::NodeState::down, .silent_for = world_.sim.now() - reported_at};
      continue;
    }
    reported_at = world_.sim.now();
    cluster::NodeReport report{.epoch = one->map().epoch, .format = upgrade::kLatestFormat};
    (void)world_.sim.run(one->loop(), &node::add_to_report, &one->node(), &report);
    one->node().faults().add_to(report);
    survey.nodes[one->id()] = {.state = cluster::NodeState::up, .report = std::move(report)};
  }
  return survey;
}

bool SimController::write_off_draining_devices(const cluster::Survey& seen) {
  std::set<Id128> devices;
  for (const control::DeviceEntry& device : seen.map.devices) {
    if (device.draining && seen.is_up(device.node)) devices.insert(device.id);
  }
  if (devices.empty()) return false;
  std::optional<control::ClusterMap> next = cluster::plan_write_off(seen, devices, true);
  if (!next) return false;
  if (std::ranges::count(next->groups, next->epoch, &control::GroupEntry::placed) > 0)
    world_.coverage.hit("coded.position_replaced");
  world_.map = *std::move(next);
  return true;
}

bool SimController::remove_drained_devices() {
  control::ClusterMap& map = world_.map;
  const auto is_drained = [&map](const control::DeviceEntry& device) {
    return device.draining && std::ranges::none_of(map.groups, [&](const control::GroupEntry& group) {
             return std::ranges::count(group.replicas, device.id, &control::ReplicaEntry::device) > 0;
           });
  };
  if (std::erase_if(map.devices, is_drained) == 0) return false;
  ++map.epoch;
  return true;
}

bool SimController::plan(const cluster::Survey& seen) {
  const std::vector<cluster::GroupCondition> groups = cluster::assess(seen);
  control::ClusterMap next = seen.map;
  next.groups = cluster::plan_replicas(seen, groups).groups;
  (void)cluster::plan_sets(seen, groups, next);
  const bool changed = next.groups != world_.map.groups;
  for (engine::GroupId group; group.value < next.group_count(); ++group) {
    if (next.groups[group.value].placed > world_.map.epoch) world_.coverage.hit("coded.position_replaced");
  }
  if (changed) {
    world_.map.groups = std::move(next.groups);
    ++world_.map.epoch;
  }
  return changed;
}

bool SimController::control() {
  const cluster::Survey seen = survey();
  const bool changed = write_off_draining_devices(seen) || plan(seen) || remove_drained_devices();
  for (const auto& one : world_.machines) {
    if (!seen.is_up(one->id())) continue;
    if (one->map().epoch < world_.map.epoch) one->give_map(world_.map);
    const Id128 last = one->node().shards().back().device;
    if (world_.map.find_device(last) == nullptr)
      world_.sim.run(one->loop(), &node::StorageNode::leave, &one->node(), last);
  }
  return changed;
}

control::PoolId SimController::add_coded_pool(control::PoolEntry pool, uint32_t first) {
  pool.replicas = pool.fragments_per_domain = 1;
  std::vector<std::vector<control::ReplicaEntry>> places;
  places.reserve(pool.code.width());
  for (uint32_t position = 0; position < pool.code.width(); ++position) {
    places.push_back({{.device = world_.machines[(first + position) % world_.machines.size()]->device(), .shard = 0}});
  }
  return control::add_pool(world_.map, std::move(pool), places);
}

bool SimController::split_set(control::PoolId pool) {
  const std::vector<engine::GroupId>& all = world_.map.pools[pool.value].groups;
  const auto chosen = control::set_of(world_.map, all[world_.rng.below(all.size())]);
  const std::vector<engine::GroupId> set(chosen.begin(), chosen.end());
  const std::vector<cluster::GroupCondition> groups = cluster::assess(survey());
  const auto is_ready = [&](engine::GroupId id) {
    const cluster::GroupCondition& group = groups[id.value];
    return group.stable && group.replicas.size() == 1 && group.whole_replicas() == 1;
  };
  if (!std::ranges::all_of(all, is_ready)) return false;
  for (const engine::GroupId parent : set) control::split_group(world_.map, parent);
  ++world_.map.epoch;
  world_.coverage.hit("coded.set_split");
  return true;
}

}  // namespace cairn::scenarios
