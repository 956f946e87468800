#include "scenarios/operator/site.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/log.h"
#include "cluster/maintenance.h"
#include "cluster/recovery/recovery_plan.h"
#include "control/pool_names.h"
#include "control/pools.h"
#include "node/faults/fault_detector.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

constexpr uint32_t kMostSiteMachines = 7;  // that the arena has memory for
constexpr Duration kSiteControlInterval = milliseconds(250);

}  // namespace

SiteLayout SiteLayout::draw(uint64_t seed) {
  using Code = control::ErasureCode;
  SeededRng rng(seed);
  const auto between = [&rng](uint32_t least, uint32_t most) {
    return least + static_cast<uint32_t>(rng.below(most - least + 1));
  };
  // Wide codes take the longest.
  const bool is_any = rng.chance(1, 4);
  SiteLayout layout{.code = {between(Code::kMinData, is_any ? Code::kMaxData : 4),
                             is_any || rng.chance(1, 3) ? between(1, Code::kMaxParity) : 2},
                    .domain = static_cast<control::FailureDomain>(rng.below(rng.chance(1, 2) ? 2 : 4)),
                    .rebuild_after = seconds(rng.chance(1, 2) ? 600 : 2)};
  const uint32_t width = layout.code.width();
  const uint32_t fewest = std::max(3U, (width + layout.code.parity - 1) / layout.code.parity);
  if (fewest > kMostSiteMachines) layout.domain = control::FailureDomain::device;
  if (layout.domain == control::FailureDomain::device) {
    layout.machines = layout.racks = rng.chance(2, 3) ? 1 : between(3, 4);
  } else {
    layout.machines = layout.racks = between(fewest, rng.chance(1, 2) ? fewest : kMostSiteMachines);
    if (is_labelled(layout.domain)) layout.machines = between(layout.racks, kMostSiteMachines);
  }
  layout.drives_each = (width + between(0, 1) + layout.racks - 1) / layout.racks;
  return layout;
}

Site::Site(const RunInput& input)
    : layout(SiteLayout::draw(input.seed)),
      world(input, {.machines = layout.machines,
                    .replicas = layout.machines > 1 ? 3U : 0U,
                    .data_bytes = uint64_t{64} << 20,
                    .checkpoint_interval = seconds(input.seed % 3 == 0 ? 2 : 30),
                    .format = upgrade::kLatestFormat,
                    .witnesses = layout.machines > 1}) {
  history_ =
      fmt::format("{}+{} by {} on {} machines in {} racks with {} drives each, rebuild after {} s:", layout.code.data,
                  layout.code.parity, name_of(layout.domain), layout.machines, layout.racks, layout.drives_each,
                  layout.rebuild_after.seconds());
  world.map.replicas = world.shape.replicas;
  world.bucket_worker = object::BucketWorker::Options{};
  for (const auto& machine : world.machines) {
    label(world.map.nodes[machine->number()], *machine);
    while (machine->drives().size() < layout.drives_each) add_drive(*machine);
  }
  world.publish_map();
  for (const auto& machine : world.machines) start(*machine);
}

void Site::label(control::NodeEntry& node, const ClusterMachine& machine) const {
  node.rack = node.zone = std::to_string(machine.number() % layout.racks);
}

void Site::note(const std::string& event) {
  LOG(info, "operator: {}", event);
  history_ += fmt::format("\n    {:.2f} s: {}", (world.sim.now() - Time{}).seconds(), event);
}

cluster::Survey Site::survey() {
  cluster::Survey survey = controller_.survey();
  std::erase_if(survey.nodes, [this](const auto& node) { return world.map.find_node(node.first) == nullptr; });
  for (auto& [id, node] : survey.nodes) {
    if (!node.report) continue;
    for (cluster::ShardReport& shard : node.report->shards) {
      shard.failed_for = world.sim.now() - failed_at_.try_emplace(shard.place.device, world.sim.now()).first->second;
      if (shard.problem.empty()) failed_at_.erase(shard.place.device);
    }
    for (cluster::ReplicaReport& replica : node.report->replicas) {
      const control::GroupEntry& entry = world.map.groups[replica.group];
      if (world.input.sabotage != Sabotage::stale_positions_count || !replica.fragments) continue;
      replica.fragments->lacking_positions = replica.fragments->unchecked_positions = 0;
      if (!entry.rebuilding) replica.fragments = {.placed = entry.placed, .checking = false};
    }
  }
  return survey;
}

void Site::spread_map() {
  if (const Result<void> valid = world.map.check(); !valid) return world.check.fail("{}", valid.error().message());
  for (const auto& machine : world.machines) {
    if (!is_member(*machine)) machine->stop(ClusterMachine::End::kill);
    if (responds(*machine) && machine->map().epoch < world.map.epoch) machine->give_map(world.map);
  }
}

Result<void> Site::change(const cluster::MapChange& edit) {
  control::ClusterMap next = world.map;
  ++next.epoch;
  TRY(edit(next));
  world.map = std::move(next);
  spread_map();
  return {};
}

bool Site::remove_empty_nodes() {
  control::ClusterMap& map = world.map;
  std::set<Id128> used;
  for (const control::GroupEntry& group : map.groups) {
    for (const control::ReplicaEntry& place : group.replicas) used.insert(map.find_device(place.device)->node);
  }
  const auto node =
      std::ranges::find_if(map.nodes, [&](const auto& one) { return one.removing && !used.contains(one.id); });
  if (node == map.nodes.end()) return false;
  note(node->name + " has left");
  std::erase_if(map.devices, [&](const control::DeviceEntry& device) { return device.node == node->id; });
  map.removed_nodes.push_back(node->id);
  map.nodes.erase(node);
  ++map.epoch;
  return true;
}

bool Site::control() {
  const cluster::Survey seen = survey();
  std::optional<control::ClusterMap> finished = cluster::finish_recoveries(seen, cluster::assess(seen));
  if (!finished) finished = cluster::expire_maintenance(seen);
  if (finished) world.map = *finished;
  const bool changed = finished || controller_.plan(seen) || remove_empty_nodes();
  spread_map();
  return changed;
}

bool Site::pass(Duration time) {
  bool changed = false;
  for (const Time end = world.sim.now() + time; world.sim.now() < end && world.check.ok(); changed = control())
    world.sim.run_for(std::min(kSiteControlInterval, end - world.sim.now()));
  return changed;
}

void Site::split_set() {
  if (controller_.split_set(*control::pool_named(world.map, kPool))) note("a set splits");
  spread_map();
}

ClusterMachine* Site::any_node() {
  const size_t first = world.rng.below(world.machines.size());
  for (size_t i = 0; i < world.machines.size(); ++i) {
    ClusterMachine& machine = *world.machines[(first + i) % world.machines.size()];
    if (responds(machine)) return &machine;
  }
  return nullptr;
}

std::vector<Site::Bay> Site::bays() {
  std::vector<Bay> bays;
  for (const auto& machine : world.machines) {
    for (SimDrive& drive : machine->drives()) {
      if (world.map.find_device(drive.id) != nullptr) bays.push_back({machine.get(), &drive});
    }
  }
  return bays;
}

uint32_t Site::drives_needed() const {
  uint32_t needed = layout.drives_each;
  for (const control::PoolEntry& pool : world.map.pools)
    needed = std::max(needed, (pool.replicas + layout.machines - 1) / layout.machines);
  return needed;
}

void Site::start(ClusterMachine& machine) {
  machine.loop().freeze({});
  if (machine.running() || !is_member(machine)) return;
  machine.start();
  machine.node().start_device_watch();
  machine.node().faults().start();
}

void Site::add_drive(ClusterMachine& machine) {
  SimDrive& drive = machine.add_drive(world.shape.data_bytes);
  machine.attach(drive);
  world.map.devices.push_back(
      {.id = drive.id, .node = machine.id(), .shards = 1, .first_shard = world.map.next_shard(machine.id())});
  ++world.map.epoch;
  spread_map();
}

void Site::join(ClusterMachine& machine) {
  machine.reinstall();
  machine.change_address();
  world.map.nodes.push_back(
      {.id = machine.id(), .name = fmt::format("m{}", machine.number()), .address = std::to_string(machine.address())});
  label(world.map.nodes.back(), machine);
  note(world.map.nodes.back().name + " joins");
  for (uint32_t count = 0; count < layout.drives_each; ++count) add_drive(machine);
  machine.give_map(world.map);
  start(machine);
}

}  // namespace cairn::scenarios
