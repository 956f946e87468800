#include "scenarios/volumes/volume_scenario.h"

#include <fmt/format.h>

#include <optional>
#include <vector>

#include "scenarios/guests/guest_workload.h"
#include "scenarios/runner/run_outcome.h"
#include "scenarios/volumes/volume_hosts.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

struct VolumePlan {
  uint32_t machines = 3;
  bool overlapping = false;  // faults don't wait until the cluster has recovered from the last one
  bool guest = false;
  uint32_t format = upgrade::kLatestFormat;
  MachineShape machine{};

  static VolumePlan draw(const RunInput& input) {
    SeededRng rng(input.seed);
    VolumePlan plan{.machines = rng.chance(1, 4) ? 5U : 3U, .overlapping = rng.chance(1, 2), .guest = rng.chance(1, 2)};
    plan.format = draw_format(input);
    plan.machine = MachineShape::draw(input);
    return plan;
  }
  std::string to_string() const {
    return fmt::format("{} machines ({}), format {}, overlapping faults {}, guest {}", machines, machine.to_string(),
                       format, overlapping, guest);
  }
};

class VolumeScenario {
 public:
  explicit VolumeScenario(const RunInput& input)
      : plan_(VolumePlan::draw(input)),
        world_(input, {.machines = plan_.machines, .groups = 3, .format = plan_.format, .machine = plan_.machine}),
        sim_(world_.cluster.sim),
        rng_(world_.cluster.rng),
        check_(world_.cluster.check) {}
  RunOutcome run();

 private:
  Duration up_to(int64_t ms) { return milliseconds(static_cast<int64_t>(rng_.below(static_cast<uint64_t>(ms)))); }
  uint32_t any_node() { return static_cast<uint32_t>(rng_.below(plan_.machines)); }
  uint32_t pick_victim();
  void maybe_upgrade();
  void maybe_widen();
  void strike(uint32_t victim, Duration length);
  void disturb_network(uint32_t victim);
  void recover();
  void one_fault(const VolumeHostsWorkload& hosts);
  void overlapping_faults();

  const VolumePlan plan_;
  VolumeWorld world_;
  Simulator& sim_;
  Rng& rng_;
  Check& check_;
  std::optional<GuestWorkload> guest_;
};

uint32_t VolumeScenario::pick_victim() {
  const auto manager = world_.manager();
  const ClusterMachine* leader = world_.cluster.leader_of(control::kSystemGroup);
  const uint64_t choice = rng_.below(4);
  if (choice < 2 && manager) return *manager;
  return choice == 2 && leader != nullptr ? leader->number() : any_node();
}

// The nodes learn of the new format one after another, while hosts write.
void VolumeScenario::maybe_upgrade() {
  ClusterWorld& cluster = world_.cluster;
  if (upgrade::is_stepped(cluster.map) || !rng_.chance(1, 3)) return;
  upgrade::take_step(cluster.map);
  ++cluster.map.epoch;
  for (const auto& machine : cluster.machines) {
    sim_.run_for(up_to(200));
    machine->give_map(cluster.map);
  }
  cluster.gateway().set_map(cluster.map);
}

// The next fault meets the split at any of its stages.
void VolumeScenario::maybe_widen() {
  ClusterWorld& cluster = world_.cluster;
  const auto widening = world_.next_widening();
  if (!widening || !cluster.split(widening->group, widening->cut)) return;
  cluster.coverage.hit("volumes.widened");
  for (const auto& machine : cluster.machines) {
    machine->give_map(cluster.map);
    sim_.run_for(up_to(20));
  }
  cluster.gateway().set_map(cluster.map);
}

void VolumeScenario::strike(uint32_t victim, Duration length) {
  maybe_upgrade();
  maybe_widen();
  ClusterMachine& machine = *world_.cluster.machines[victim];
  if (!machine.running()) return;
  // Reservations may be lost once no node is left that has known them.
  bool may_end = true;
  for (uint32_t other = 0; other < plan_.machines; ++other) {
    may_end &= other == victim || (world_.node(other) != nullptr && world_.node(other)->number() != 0);
  }
  if (world_.manager() == victim) world_.cluster.coverage.hit("volumes.manager_struck");
  switch (rng_.below(may_end ? 7 : 4)) {
    case 0:
    case 1:
      return machine.loop().freeze(length);
    case 2:
      return world_.unplug(victim);
    case 3:
      return world_.cluster.isolate(machine);
    case 4:
      if (rng_.chance(1, 2)) {
        // Its last writes arrive when their hosts have long gone on elsewhere.
        world_.hold_up(victim, milliseconds(300) + up_to(3000));
        sim_.run_for(milliseconds(200));
      }
      return world_.stop(victim, ClusterMachine::End::kill);
    case 5:
      return world_.stop(victim, ClusterMachine::End::power_loss);
    default:
      return world_.stop(victim, ClusterMachine::End::stop);
  }
}

void VolumeScenario::disturb_network(uint32_t victim) {
  const Net::Node one = world_.cluster.machines[victim]->address();
  const Net::Node other = world_.cluster.machines[any_node()]->address();
  if (one == other) return world_.cluster.net.break_any();
  if (rng_.chance(1, 2)) return world_.cluster.net.cut(one, other);
  world_.cluster.net.cut_one_way(one, other);
}

void VolumeScenario::recover() {
  world_.heal();
  for (uint32_t number = 0; number < plan_.machines; ++number) {
    if (world_.node(number) == nullptr) world_.start(number);
  }
}

void VolumeScenario::one_fault(const VolumeHostsWorkload& hosts) {
  const uint32_t victim = pick_victim();
  std::vector<uint32_t> before;
  before.reserve(plan_.machines);
  for (uint32_t number = 0; number < plan_.machines; ++number) {
    before.push_back(hosts.failures_at(number) + world_.node(number)->drops());
  }
  const Duration length = up_to(rng_.chance(1, 3) ? 3000 : 12000);
  strike(victim, length);
  sim_.run_for(length);
  recover();
  // The victim may yet find its session revoked.
  sim_.run_for(seconds(6));
  check_.that(world_.wait_until_served(seconds(30)), "the cluster doesn't recover from a fault of node {}", victim);
  for (uint32_t number = 0; number < plan_.machines; ++number) {
    check_.that(number == victim || before[number] == hosts.failures_at(number) + world_.node(number)->drops(),
                "hosts at node {} have noticed a fault of node {}", number, victim);
  }
  sim_.run_for(up_to(1000));
}

void VolumeScenario::overlapping_faults() {
  for (uint64_t i = 0, count = 3 + rng_.below(8); i < count && check_.ok(); ++i) {
    const uint64_t choice = rng_.below(6);
    if (choice < 3) strike(pick_victim(), up_to(9000));
    if (choice == 3) disturb_network(pick_victim());
    if (choice > 3) recover();
    sim_.run_for(up_to(rng_.chance(1, 2) ? 1500 : 7000));
  }
  recover();
}

RunOutcome VolumeScenario::run() {
  Coverage& coverage = world_.cluster.coverage;
  for (const auto* name : {"volumes.written", "volumes.path_failed", "volumes.preempted", "volumes.snapshot",
                           "volumes.snapshot_removed", "volumes.admin_failed", "volumes.manager_struck",
                           "volumes.guest_written", "volumes.guest_moved", "volumes.daemon_killed"}) {
    coverage.expect(name);
  }
  if (check_.that(world_.wait_until_served(seconds(30)), "a new cluster doesn't serve volumes")) {
    VolumeHostsWorkload hosts(world_);
    if (plan_.guest) guest_.emplace(world_).start();
    hosts.start();
    sim_.run_for(up_to(2000));
    if (plan_.overlapping) overlapping_faults();
    for (int i = 0; i < 2 && !plan_.overlapping && check_.ok(); ++i) one_fault(hosts);
    hosts.finish();
    if (guest_) guest_->finish();
    hosts.expect_layers_cleaned();
  }
  plan_.machine.count_in(coverage);
  world_.cluster.count_formats();
  return outcome_of(check_, plan_, sim_, coverage);
}

}  // namespace

RunOutcome run_volume_scenario(const RunInput& input) {
  VolumeScenario scenario(input);
  return scenario.run();
}

}  // namespace cairn::scenarios
