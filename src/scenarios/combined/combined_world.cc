#include "scenarios/combined/combined_world.h"

#include <algorithm>
#include <utility>

#include "control/pools.h"
#include "node/faults/fault_detector.h"
#include "scenarios/coded/coded_workload.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

constexpr uint32_t kMostCombinedGroups = 5;  // with replicas

ClusterWorld::Shape draw_combined_shape(uint64_t seed) {
  SeededRng rng(seed);
  return {.machines = static_cast<uint32_t>(rng.chance(3, 4) ? 3 : 4 + rng.below(2)),
          .groups = 2,
          .replicas = 3,
          .data_bytes = uint64_t{64} << 20,
          .checkpoint_interval = seconds(rng.chance(1, 3) ? 3 : 30),
          .format = upgrade::kLatestFormat,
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
      mount_links_(
          {cluster.gateway_loop(), mount_registry_, cluster.gateway_connectors(), nullptr, cluster.gateway().map(),
           Id128{{7}}, [this](control::ClusterMap map) { cluster.gateway().set_map(std::move(map)); }},
          &cluster.gateway_suspects) {
  const auto place = [this](uint32_t from_end) {
    return control::ReplicaEntry{.device = machine(size() - from_end).device(), .shard = 0};
  };
  cluster.map.replicas = 3;
  control::add_pool(cluster.map,
                    {.name = kSecondPool, .replicas = 3, .storage_classes = {CodedWorkload::kStorageClass}},
                    {{place(1), place(2), place(3)}});
  control::add_pool(cluster.map, {.name = kScratchPool, .replicas = 1}, {{place(1)}});
  controller_.add_coded_pool({.name = kCodedPool, .code = {.data = 2, .parity = 1}}, 0);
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
  const bool changed = controller_.control();
  if (changed) cluster.coverage.hit("combined.replica_moved");
  return changed;
}

bool CombinedWorld::split() {
  if (cluster.map.pools[kCodedPoolNumber].groups.size() == 3 && cluster.rng.chance(1, 4))
    return controller_.split_set(control::PoolId(kCodedPoolNumber));
  const std::vector<engine::GroupId> groups = redundant_groups();
  const auto widening = cluster.rng.chance(1, 2) ? volumes.next_widening() : std::nullopt;
  const engine::GroupId group = widening ? widening->group : groups[cluster.rng.below(groups.size())];
  const cluster::GroupCondition condition = cluster::assess(controller_.survey())[group.value];
  if (!condition.stable || condition.whole_replicas() != 3 || condition.replicas.size() != 3) return false;
  return groups.size() < kMostCombinedGroups &&
         cluster.split(group, widening ? std::optional(widening->cut) : std::nullopt);
}

}  // namespace cairn::scenarios
