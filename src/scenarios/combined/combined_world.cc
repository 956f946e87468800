#include "scenarios/combined/combined_world.h"

#include <algorithm>
#include <utility>

#include "cluster/planner/replica_planner.h"
#include "control/pools.h"
#include "node/cluster/reactor_report.h"
#include "node/faults/fault_detector.h"

namespace cairn::scenarios {
namespace {

constexpr uint32_t kMostCombinedGroups = 6;

ClusterWorld::Shape draw_combined_shape(uint64_t seed) {
  SeededRng rng(seed);
  return {.machines = static_cast<uint32_t>(rng.chance(3, 4) ? 3 : 4 + rng.below(2)),
          .groups = 2,
          .replicas = 3,
          .data_bytes = uint64_t{64} << 20,
          .checkpoint_interval = seconds(rng.chance(1, 3) ? 3 : 30),
          .format = control::kLatestFormat,
          .witnesses = true,
          .quorum_clocks = true};
}

void start_fault_detection(const RunInput& input, node::StorageNode& node) {
  if (input.sabotage == Sabotage::no_fault_detection) return;
  node.start_device_watch();
  node.faults().start();
}

}  // namespace

CombinedWorld::CombinedWorld(const RunInput& input)
    : volumes(input, draw_combined_shape(input.seed)),
      reported_at_(size()),
      mount_links_(
          {cluster.gateway_loop(), mount_registry_, cluster.gateway_connectors(), nullptr, cluster.gateway().map(),
           Id128{{7}}, [this](control::ClusterMap map) { cluster.gateway().set_map(std::move(map)); }},
          &cluster.gateway_suspects) {
  const auto place = [this](uint32_t from_end) {
    return control::ReplicaEntry{.device = machine(size() - from_end).device(), .shard = 0};
  };
  cluster.map.replicas = 3;
  control::add_pool(cluster.map, {.name = kSecondPool, .replicas = 3}, {{place(1), place(2), place(3)}});
  control::add_pool(cluster.map, {.name = kScratchPool, .replicas = 1}, {{place(1)}});
  ++cluster.map.epoch;
  cluster.publish_map();
  mount_links_.start();
}

CombinedWorld::~CombinedWorld() {
  cluster.sim.run(cluster.gateway_loop(), &cluster::ClientWatch::close, &mount_links_);
}

std::vector<engine::GroupId> CombinedWorld::redundant_groups() const {
  std::vector<engine::GroupId> groups;
  for (engine::GroupId group; group.value < cluster.map.group_count(); ++group) {
    if (cluster.map.replicas_of(cluster.map.groups[group.value].pool) > 1) groups.push_back(group);
  }
  return groups;
}

void CombinedWorld::start_services(object::BucketWorker::Options bucket_worker) {
  for (const auto& one : cluster.machines) {
    one->node().start_file_worker();
    one->node().start_bucket_worker(bucket_worker);
    start_fault_detection(cluster.input, one->node());
  }
  cluster.file_worker = true;
  cluster.bucket_worker = std::move(bucket_worker);
}

void CombinedWorld::start(uint32_t number) {
  volumes.start(number);
  start_fault_detection(cluster.input, machine(number).node());
}

cluster::Survey CombinedWorld::survey() {
  cluster::Survey survey{.map = cluster.map, .rebuild_after = seconds(cluster.input.seed % 2 == 0 ? 600 : 5)};
  for (const auto& one : cluster.machines) {
    Time& reported_at = reported_at_[one->number()];
    if (!one->running() || one->loop().frozen()) {
      survey.nodes[one->id()] = {.state = cluster::NodeState::down, .silent_for = cluster.sim.now() - reported_at};
      continue;
    }
    reported_at = cluster.sim.now();
    cluster::NodeReport report{.epoch = one->map().epoch, .format = control::kLatestFormat};
    (void)cluster.sim.run(one->loop(), &node::add_to_report, &one->node(), &report);
    one->node().faults().add_to(report);
    survey.nodes[one->id()] = {.state = cluster::NodeState::up, .report = std::move(report)};
  }
  return survey;
}

// As the pings between nodes do.
void CombinedWorld::exchange_clocks() {
  const auto runs = [](const auto& one) { return one->running() && !one->loop().frozen(); };
  for (const auto& one : cluster.machines) {
    if (!runs(one)) continue;
    for (const auto& other : cluster.machines) {
      if (other == one || !runs(other) || cluster.net.is_cut(one->address(), other->address())) continue;
      one->calendar().note_peer(one->map(), other->id(), other->calendar().system_unix_ns());
    }
    one->calendar().update(one->map());
  }
}

bool CombinedWorld::control() {
  exchange_clocks();
  const cluster::Survey seen = survey();
  cluster::ReplicaPlan plan = cluster::plan_replicas(seen, cluster::assess(seen));
  const bool changed = plan.groups != cluster.map.groups;
  if (changed) {
    cluster.map.groups = std::move(plan.groups);
    ++cluster.map.epoch;
    cluster.coverage.hit("combined.replica_moved");
  }
  for (const auto& one : cluster.machines) {
    if (seen.is_up(one->id()) && one->map().epoch < cluster.map.epoch) one->give_map(cluster.map);
  }
  return changed;
}

bool CombinedWorld::split() {
  const std::vector<engine::GroupId> groups = redundant_groups();
  const engine::GroupId group = groups[cluster.rng.below(groups.size())];
  const cluster::GroupCondition condition = cluster::assess(survey())[group.value];
  if (!condition.stable || condition.whole_replicas() != 3 || condition.replicas.size() != 3) return false;
  return cluster.map.group_count() < kMostCombinedGroups && cluster.split(group);
}

}  // namespace cairn::scenarios
