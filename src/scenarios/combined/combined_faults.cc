#include "scenarios/combined/combined_faults.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/units.h"
#include "engine/geometry.h"

namespace cairn::scenarios {

std::span<const CombinedFaults::Kind> CombinedFaults::kinds() {
  using F = CombinedFaults;
  static constexpr std::array kKinds = {
      Kind{"fault.kill", Part::node, &F::kill},
      Kind{"fault.power_loss", Part::node, &F::power_loss},
      Kind{"fault.freeze", Part::node, &F::freeze},
      Kind{"fault.stutter", Part::node, &F::stutter, "node_slow"},
      Kind{"fault.isolated", Part::node, &F::isolate, "node_not_serving"},
      Kind{"fault.port_closed", Part::node, &F::close_port, "link_down"},
      Kind{"fault.outgoing_blocked", Part::node, &F::block_outgoing, "node_not_serving"},
      Kind{"fault.node_mtu", Part::node, &F::shrink_mtu, "node_not_serving"},
      Kind{"fault.slow_network", Part::node, &F::slow_network, "node_slow"},
      Kind{"fault.link_cut", Part::link, &F::cut_link, "link_down"},
      Kind{"fault.link_cut_one_way", Part::link, &F::cut_link_one_way, "link_down"},
      Kind{"fault.link_blocked", Part::link, &F::block_link, "link_down"},
      Kind{"fault.link_mtu", Part::link, &F::shrink_link_mtu, "link_down"},
      Kind{"fault.slow_link", Part::link, &F::slow_link, "node_slow"},
      Kind{"fault.hung_disk", Part::node, &F::hang_disk, "device_failed"},
      Kind{"fault.slow_disk", Part::node, &F::slow_disk, "device_slow"},
      Kind{"fault.failed_disk", Part::node, &F::fail_disk, "device_failed"},
      Kind{"fault.failed_reads", Part::data, &F::fail_reads},
      Kind{"fault.corrupt_pages", Part::data, &F::corrupt_pages},
      Kind{"fault.replaced_disk", Part::data, &F::replace_disk},
  };
  return kKinds;
}

CombinedFaults::CombinedFaults(CombinedWorld& world)
    : world_(world), rng_(world.cluster.rng), history_(fmt::format("{} machines:", world.size())) {
  for (const Kind& kind : kinds()) world_.cluster.coverage.expect(kind.name);
}

ClusterMachine& CombinedFaults::draw_victim() {
  const auto manager = world_.volumes.manager();
  return manager && rng_.chance(1, 3) ? world_.machine(*manager) : world_.any_machine();
}

const CombinedFaults::Kind& CombinedFaults::strike(ClusterMachine& victim, bool others_whole) {
  const Kind* kind = nullptr;
  while (kind == nullptr || (kind->part == Part::data && !others_whole)) kind = &kinds()[rng_.below(kinds().size())];
  history_ += fmt::format(" {} of {} at {:.1f} s;", kind->name.substr(kind->name.find('.') + 1), victim.number(),
                          (world_.cluster.sim.now() - Time{}).seconds());
  world_.cluster.sim.trace().event(kind->name, victim.number());
  world_.cluster.coverage.hit(kind->name);
  (this->*kind->strike)(victim);
  return *kind;
}

void CombinedFaults::run_for(Duration time) {
  Simulator& sim = world_.cluster.sim;
  for (const Time until = sim.now() + time; sim.now() < until;) {
    if (stutter_ && stutter_->next <= sim.now()) {
      stutter_->machine->loop().freeze(stutter_->stall);
      stutter_->next = sim.now() + stutter_->stall + milliseconds(20);
    }
    sim.run_for(std::min(until, stutter_ ? stutter_->next : until) - sim.now());
  }
}

void CombinedFaults::repair() {
  history_ += fmt::format(" repair at {:.1f} s;", (world_.cluster.sim.now() - Time{}).seconds());
  stutter_.reset();
  world_.volumes.heal();
  for (const auto& machine : world_.cluster.machines) {
    machine->loop().freeze({});
    // What a failed flush has doomed must not look durable to the next incarnation.
    if (failed_disks_.erase(machine->number()) > 0 && machine->running()) {
      world_.volumes.stop(machine->number(), ClusterMachine::End::power_loss);
    }
    machine->disk().faults() = {};
    if (!machine->running()) world_.start(machine->number());
  }
}

Duration CombinedFaults::draw_ms(int64_t least, int64_t most) {
  return milliseconds(least + static_cast<int64_t>(rng_.below(static_cast<uint64_t>(most - least))));
}

std::vector<Net::Node> CombinedFaults::others(const ClusterMachine& victim) {
  std::vector<Net::Node> addresses;
  for (const auto& machine : world_.cluster.machines) {
    if (machine.get() != &victim) addresses.push_back(machine->address());
  }
  return addresses;
}

Net::Node CombinedFaults::one_other(const ClusterMachine& victim) {
  return others(victim)[rng_.below(world_.size() - 1)];
}

void CombinedFaults::end(ClusterMachine& victim, ClusterMachine::End how) {
  if (!victim.running()) return;
  world_.volumes.stop(victim.number(), failed_disks_.contains(victim.number()) ? ClusterMachine::End::power_loss : how);
}

void CombinedFaults::stutter(ClusterMachine& victim) { stutter_ = {.machine = &victim, .stall = draw_ms(300, 900)}; }

void CombinedFaults::close_port(ClusterMachine& victim) {
  for (const Net::Node other : others(victim)) net().block_calls(other, victim.address());
}

void CombinedFaults::block_outgoing(ClusterMachine& victim) {
  for (const Net::Node other : others(victim)) net().block_calls(victim.address(), other);
}

void CombinedFaults::shrink_mtu(ClusterMachine& victim) {
  for (const Net::Node other : others(victim)) net().drop_large_packets(victim.address(), other);
}

void CombinedFaults::slow_network(ClusterMachine& victim) {
  const Duration delay = draw_ms(40, 300);
  for (const Net::Node other : others(victim)) net().delay(victim.address(), other, delay);
}

void CombinedFaults::hang_disk(ClusterMachine& victim) {
  victim.disk().faults().writes_hang = true;
  victim.disk().faults().reads_hang = rng_.chance(1, 2);
}

void CombinedFaults::slow_disk(ClusterMachine& victim) {
  DiskFaults& faults = victim.disk().faults();
  faults.latency_min = draw_ms(60, 600);
  faults.latency_max = faults.latency_min * 2;
}

void CombinedFaults::fail_disk(ClusterMachine& victim) {
  victim.disk().faults().write_error_ppm = victim.disk().faults().flush_error_ppm = 1'000'000;
  failed_disks_.insert(victim.number());
}

void CombinedFaults::fail_reads(ClusterMachine& victim) {
  victim.disk().faults().read_error_ppm = 1'000'000;
  failed_disks_.insert(victim.number());
}

// With a restart, which writes the data back and empties the caches.
void CombinedFaults::corrupt_pages(ClusterMachine& victim) {
  end(victim, ClusterMachine::End::stop);
  for (int page = 0; page < 20; ++page) {
    (void)victim.disk().rot(engine::kMinJournalBytes + engine::kUnitBytes, victim.disk().size_bytes());
  }
  world_.start(victim.number());
}

void CombinedFaults::replace_disk(ClusterMachine& victim) {
  end(victim, ClusterMachine::End::power_loss);
  control::ClusterMap& map = world_.cluster.map;
  for (engine::GroupId group; group.value < map.group_count(); ++group) {
    const bool is_scratch = map.replicas_of(map.groups[group.value].pool) == 1;
    if (world_.cluster.is_in_split(group) || (is_scratch && world_.cluster.member_of(group, victim) != 0)) return;
  }
  for (const engine::GroupId group : world_.redundant_groups()) {
    const uint32_t member = world_.cluster.member_of(group, victim);
    if (member != 0 && !map.groups[group.value].is_leaving(member)) world_.cluster.mark_leaving(group, victim);
  }
  victim.replace_disk(world_.cluster.shape.data_bytes);
  map.devices.push_back(
      {.id = victim.device(), .node = victim.id(), .shards = 1, .first_shard = map.next_shard(victim.id())});
  ++map.epoch;
  world_.start(victim.number());
}

}  // namespace cairn::scenarios
