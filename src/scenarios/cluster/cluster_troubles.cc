#include "scenarios/cluster/cluster_troubles.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/units.h"
#include "scenarios/cluster/cluster_recovery.h"

namespace cairn::scenarios {

using MachineEnd = ClusterMachine::End;

constexpr uint32_t kMostSplits = 6;

std::span<const ClusterTroubles::Kind> ClusterTroubles::kinds() {
  using T = ClusterTroubles;
  static constexpr std::array kKinds = {
      Kind{"trouble.kill", &T::kill, true},
      Kind{"trouble.power_loss", &T::power_loss, true},
      Kind{"trouble.stop", &T::stop, true},
      Kind{"trouble.pause", &T::pause, true},
      Kind{"trouble.isolate", &T::isolate, true},
      Kind{"trouble.failed_disk", &T::fail_disk, true},
      Kind{"trouble.lost_connection", &T::lose_connection, true},
      Kind{"trouble.transfer", &T::transfer, true},
      Kind{"trouble.kill_all", &T::kill_all, false},
      Kind{"trouble.cut", &T::cut, false},
      Kind{"trouble.one_way_cut", &T::cut_one_way, false},
      Kind{"trouble.slow_disk", &T::slow_disk, false},
      Kind{"trouble.missing_disk", &T::remove_disk, false},
      Kind{"trouble.lost_disk", &T::lose_disk, false},
      Kind{"trouble.full_disk", &T::fill, false},
      Kind{"trouble.membership", &T::change_members, false},
      Kind{"trouble.stale_map", &T::hold_map, false},
      Kind{"trouble.split", &T::split, false},
      Kind{"trouble.rollback", &T::roll_back, false},
      Kind{"trouble.lost_quorum", &T::lose_quorum, false},
  };
  return kKinds;
}

ClusterTroubles::ClusterTroubles(ClusterWorld& world, ClusterWorkload* filler, bool single)
    : world_(world),
      filler_(filler),
      single_(single),
      drift_(world.rng.chance(1, 2)),
      wanted_replicas_(world.shape.replicas == 0 ? 3 : world.shape.replicas),
      broken_(world.machines.size()),
      map_held_until_(world.machines.size()) {
  // Few at a time: all at once would leave little that works, and hide each other.
  while (chosen_.empty()) {
    for (const Kind& kind : kinds()) {
      if (filler == nullptr && kind.strike == &ClusterTroubles::fill) continue;
      const bool needs_witnesses =
          kind.strike == &ClusterTroubles::roll_back || kind.strike == &ClusterTroubles::lose_quorum;
      if (needs_witnesses && !world_.shape.witnesses) continue;
      world_.coverage.expect(kind.name);
      if (world_.rng.chance(1, 3) && (kind.is_single || !single)) chosen_.push_back(&kind);
    }
  }
  // Maps matter when they change, and when leaders do.
  const auto has = [this](std::string_view name) {
    return std::ranges::find(chosen_, name, &Kind::name) != chosen_.end();
  };
  maps_lag_ = has("trouble.stale_map");
  splits_ = has("trouble.split");
  for (const std::string_view name : {"trouble.membership", "trouble.membership", "trouble.transfer"}) {
    if (maps_lag_) chosen_.push_back(&*std::ranges::find(kinds(), name, &Kind::name));
  }
}

std::string ClusterTroubles::to_string() const {
  std::string text = fmt::format("{} machines ({}), format {}, {} groups, {} replicas;{}{}", world_.shape.machines,
                                 world_.shape.machine.to_string(), world_.shape.format, world_.shape.groups,
                                 world_.shape.replicas, single_ ? " one at a time;" : "", drift_ ? " drift" : "");
  for (const Kind* kind : chosen_) text.append(" ").append(kind->name.substr(kind->name.find('.') + 1));
  return text;
}

void ClusterTroubles::prepare() {
  // Raft's leases allow two clocks to differ by 5 %.
  for (const auto& machine : world_.machines) {
    if (drift_) machine->set_drift(static_cast<int64_t>(world_.rng.below(48'001)) - 24'000);
  }
  world_.coverage.hit("trouble.clock_drift", drift_ ? 1 : 0);
  convert_at_ = world_.sim.now() + milliseconds(static_cast<int64_t>(world_.rng.below(1500)));
  if (std::ranges::find(chosen_, "trouble.full_disk", &Kind::name) == chosen_.end()) return;
  ClusterMachine& small = *world_.machines[1];
  small.replace_disk(2 * kMiB);
  auto drive = small.drives().begin();
  for (control::DeviceEntry& device : world_.map.devices) {
    if (device.node != small.id()) continue;
    const Id128 old = std::exchange(device.id, (drive++)->id);
    for (control::GroupEntry& group : world_.map.groups) {
      for (control::ReplicaEntry& replica : group.replicas) {
        if (replica.device == old) replica.device = device.id;
      }
    }
  }
  ++world_.map.epoch;
  world_.publish_map();
}

void ClusterTroubles::strike() {
  const Kind& kind = *chosen_[world_.rng.below(chosen_.size())];
  // So that the other troubles meet each step of a split.
  if (splits_ && world_.rng.chance(2, 3) && split()) {
    world_.coverage.hit("cluster.trouble_in_split");
    control(!maps_lag_);
    const auto has_begun = [this](const auto& machine) {
      const engine::GroupId child(world_.map.group_count() - 1);
      const replica::RaftLog* log = machine->log(world_.map.groups.back().parent);
      return log != nullptr && log->splitting() == child;
    };
    if (world_.rng.chance(2, 3))
      (void)world_.sim.run_until([&] { return std::ranges::any_of(world_.machines, has_begun); }, milliseconds(200));
    world_.sim.run_for(microseconds(static_cast<int64_t>(world_.rng.below(world_.rng.chance(3, 4) ? 5'000 : 400'000))));
  }
  world_.sim.trace().event(kind.name);
  if ((this->*kind.strike)()) world_.coverage.hit(kind.name);
}

ClusterMachine& ClusterTroubles::victim() {
  ClusterMachine* leader = world_.leader_of(any_group());
  return leader != nullptr && world_.rng.chance(1, 2) ? *leader : any();
}

bool ClusterTroubles::end(MachineEnd how) {
  ClusterMachine& machine = victim();
  if (!machine.running()) return false;
  machine.stop(broken_[machine.number()] ? MachineEnd::power_loss : how);
  // As a supervisor would.
  if (!single_ && world_.rng.chance(1, 4)) {
    machine.clear_disk_faults();
    broken_[machine.number()] = false;
    machine.start();
  }
  return true;
}

bool ClusterTroubles::kill_all() {
  const MachineEnd how = world_.rng.chance(1, 2) ? MachineEnd::kill : MachineEnd::power_loss;
  for (const auto& machine : world_.machines) {
    if (machine->running()) machine->begin_stop(how);
  }
  for (const auto& machine : world_.machines) {
    if (machine->running()) machine->finish_stop();
  }
  // Those that come back first must do without the others.
  for (const auto& machine : world_.machines) {
    if (!broken_[machine->number()] && world_.rng.chance(3, 4)) machine->start();
  }
  return true;
}

bool ClusterTroubles::pause() {
  SimLoop& loop = !single_ && world_.rng.chance(1, 6) ? world_.gateway_loop() : victim().loop();
  loop.freeze(milliseconds(static_cast<int64_t>(1 + world_.rng.below(world_.rng.chance(1, 2) ? 600 : 4000))));
  // With the rest of the group held up, too, calls time out on a leader that stays one.
  if (!single_ && world_.rng.chance(1, 3)) {
    const ClusterMachine* leader = world_.leader_of(any_group());
    const Duration time = milliseconds(static_cast<int64_t>(world_.rng.below(600)));
    for (const auto& machine : world_.machines) {
      if (machine.get() != leader) machine->loop().freeze(time);
    }
  }
  return true;
}

bool ClusterTroubles::isolate() {
  world_.isolate(victim());
  return true;
}

bool ClusterTroubles::cut() {
  const Net::Node one = victim().address();
  const Net::Node other = world_.rng.chance(1, 4) ? world_.gateway_address() : any().address();
  if (one != other) world_.net.cut(one, other);
  return one != other;
}

// All that it sends, or all that it receives; from some of the others, or from all.
bool ClusterTroubles::cut_one_way() {
  const Net::Node one = victim().address();
  const bool outward = world_.rng.chance(1, 2);
  const bool all = world_.rng.chance(1, 2);
  for (Net::Node other = 0; other <= world_.gateway_address(); ++other) {
    if (other == one || (!all && world_.rng.chance(1, 2))) continue;
    outward ? world_.net.cut_one_way(one, other) : world_.net.cut_one_way(other, one);
  }
  return true;
}

bool ClusterTroubles::lose_connection() {
  world_.net.break_connections(world_.rng.chance(1, 3) ? world_.gateway_address() : victim().address());
  return true;
}

bool ClusterTroubles::fail_disk() {
  ClusterMachine& machine = victim();
  if (!machine.running()) return false;
  DiskFaults& faults = world_.any_of(machine.drives()).disk->faults();
  faults.write_error_ppm = faults.flush_error_ppm = 1'000'000;
  broken_[machine.number()] = true;
  return true;
}

bool ClusterTroubles::slow_disk() {
  DiskFaults& faults = world_.any_of(victim().drives()).disk->faults();
  faults.slow_ppm = 200'000;
  faults.slow_max = milliseconds(world_.rng.chance(1, 2) ? 50 : 1500);
  return true;
}

bool ClusterTroubles::remove_disk() {
  ClusterMachine& machine = victim();
  if (!machine.running() || broken_[machine.number()]) return false;
  machine.stop(MachineEnd::stop);
  machine.start(ClusterMachine::Disk::missing);
  broken_[machine.number()] = true;
  return true;
}

bool ClusterTroubles::can_lose_state() const {
  // A replica that its data doesn't fit is a second failure, and without a quorum nothing can be deleted.
  if (std::ranges::find(chosen_, "trouble.full_disk", &Kind::name) != chosen_.end()) return false;
  return !disk_lost_ && is_settled();
}

bool ClusterTroubles::roll_back() {
  // More than a few restarts write before the machine has heard from anybody.
  const uint64_t margin_bytes = 32 * kKiB * world_.shape.machine.shards;
  if (world_.shape.machine.disks > 1) return false;
  if (wanted_replicas_ < 3 || !can_lose_state()) return false;
  if (backup_ && !is_witnessed_beyond(world_, *backup_->machine, backup_->position + margin_bytes)) return false;
  ClusterMachine& machine = backup_ ? *backup_->machine : victim();
  machine.stop(MachineEnd::power_loss);
  machine.clear_disk_faults();
  broken_[machine.number()] = false;
  if (!backup_) {
    backup_ = {.machine = &machine, .snapshot = machine.snapshot()};
    machine.start();
    for (const auto* own : machine.shards()) backup_->position += own->shard->journal_position().at_open;
    for (int step = 0; step < 14; ++step) {
      if (filler_ != nullptr) filler_->fire(2);
      if (splits_ && step == 2) (void)split();
      control(false);
      world_.sim.run_for(milliseconds(250));
    }
    return world_.rng.chance(2, 3) && roll_back();
  }
  disk_lost_ = true;
  machine.revert(backup_->snapshot);
  // So that its vote would decide.
  if (world_.rng.chance(1, 2)) victim().stop(MachineEnd::power_loss);
  machine.start();
  return true;
}

bool ClusterTroubles::lose_quorum() {
  if (wanted_replicas_ < 2) return false;
  repair();
  control(true);
  const engine::GroupId group = any_group();
  std::vector<ClusterMachine*> lost;
  for (const auto& machine : world_.machines) {
    if (world_.member_of(group, *machine) != 0) lost.push_back(machine.get());
  }
  if (!can_lose_state()) return false;
  for (size_t left = 1 + world_.rng.below(lost.size() / 2); left > 0; --left) {
    lost.erase(lost.begin() + static_cast<ptrdiff_t>(world_.rng.below(lost.size())));
  }
  if (!survives_without(world_, lost)) return false;
  for (ClusterMachine* machine : lost) machine->begin_stop(MachineEnd::power_loss);
  for (ClusterMachine* machine : lost) machine->finish_stop();
  world_.sim.run_for(seconds(4));
  const auto plan = recover_groups(world_);
  world_.check.that(plan && !plan->groups.empty(), "nothing is recovered:{}", world_.describe());
  // With the old map, in which they are a quorum.
  world_.start();
  world_.sim.run_for(seconds(2));
  if (filler_ != nullptr) filler_->fire(8);
  world_.sim.run_for(milliseconds(500));
  world_.publish_map();
  const bool restarted = world_.wait_until([this] { return finish_recoveries(world_); }, seconds(30));
  world_.check.that(restarted, "a recovered group does not restart:{}", world_.describe());
  world_.publish_map();
  return true;
}

// For good: so only once, and only where the others can replace it.
bool ClusterTroubles::lose_disk() {
  ClusterMachine& machine = victim();
  if (wanted_replicas_ < 3 || !can_lose_state()) return false;
  disk_lost_ = true;
  machine.stop(MachineEnd::power_loss);
  for (uint32_t group = 0; group < world_.map.group_count(); ++group) {
    if (world_.member_of(engine::GroupId(group), machine) != 0) world_.mark_leaving(engine::GroupId(group), machine);
  }
  machine.replace_disk(world_.shape.data_bytes);
  world_.add_devices(machine);
  ++world_.map.epoch;
  broken_[machine.number()] = false;
  machine.start();
  return true;
}

// Half of the time the small disk is away meanwhile, and gets more than fits when it is back.
bool ClusterTroubles::fill() {
  ClusterMachine& small = *world_.machines[1];
  if (world_.rng.chance(1, 2)) small.stop(MachineEnd::power_loss);
  filler_->begin_filling();
  return true;
}

bool ClusterTroubles::transfer() {
  const engine::GroupId group = any_group();
  ClusterMachine* leader = world_.leader_of(group);
  if (leader == nullptr || leader->loop().frozen()) return false;
  const auto& voters = leader->log(group)->raft().log().members().voters;
  return leader->log(group)->transfer(voters[world_.rng.below(voters.size())]);
}

uint32_t ClusterTroubles::staying(engine::GroupId group) const {
  const control::GroupEntry& entry = world_.map.groups[group.value];
  return static_cast<uint32_t>(entry.replicas.size() - entry.leaving.size());
}

bool ClusterTroubles::add_replica(engine::GroupId group) {
  const control::GroupEntry& entry = world_.map.groups[group.value];
  const size_t first = world_.rng.below(world_.machines.size());
  for (size_t i = 0; i < world_.machines.size(); ++i) {
    const ClusterMachine& machine = *world_.machines[(first + i) % world_.machines.size()];
    const auto is_there = [&](const auto& replica) {
      return world_.map.find_device(replica.device)->node == machine.id();
    };
    if (std::ranges::any_of(entry.replicas, is_there)) continue;
    world_.add_replica(group, machine);
    return true;
  }
  return false;
}

// A replica leaves, with its replacement in the same map if there is a place for one; or another one is preferred.
bool ClusterTroubles::change_members() {
  const engine::GroupId group = any_group();
  const ClusterMachine& machine = victim();
  const uint32_t member = world_.member_of(group, machine);
  if (member == 0 || world_.map.groups[group.value].is_leaving(member) || world_.is_in_split(group)) return false;
  if (maps_lag_) (void)hold_map();
  if (world_.rng.chance(1, 4)) {
    world_.prefer(group, machine);
    return true;
  }
  if (disk_lost_ || (!add_replica(group) && staying(group) < 3)) return false;
  world_.mark_leaving(group, machine);
  return true;
}

// Mostly the group of a chunk that is in use.
bool ClusterTroubles::split() {
  if (world_.map.group_count() >= world_.shape.groups + kMostSplits) return false;
  const bool is_used = filler_ != nullptr && world_.rng.chance(3, 4);
  const engine::GroupId group = is_used ? filler_->any_used_group() : any_group();
  const std::optional<engine::Window> window = is_used ? filler_->window() : std::nullopt;
  if (!window) return world_.split(group);
  const uint32_t first = std::max(engine::range_of_window(*window).first, world_.map.range_of(group).first);
  const uint32_t last = std::min(engine::range_of_window(*window).last, world_.map.range_of(group).last);
  if (first == last || !world_.split(group, first + (last - first + 1) / 2)) return false;
  world_.coverage.hit("cluster.widened");
  return true;
}

bool ClusterTroubles::hold_map() {
  for (Time& until : map_held_until_) {
    if (world_.rng.chance(1, 3))
      until = world_.sim.now() + milliseconds(static_cast<int64_t>(world_.rng.below(10'000)));
  }
  return true;
}

// Leaders forget the entries that they keep for absent followers, which must catch up by copying then.
void ClusterTroubles::squeeze_memory() {
  for (const auto& machine : world_.machines) {
    for (SimReactor& reactor : machine->reactors()) {
      std::vector<mem::Buf> all;
      for (const size_t size : {mem::kMaxBlock, size_t{engine::kUnitBytes}}) {
        while (auto block = reactor.pool.try_alloc(size, mem::Purpose::internal)) all.push_back(*std::move(block));
      }
    }
  }
}

void ClusterTroubles::repair() {
  if (world_.rng.chance(1, 2)) squeeze_memory();
  world_.heal();
  world_.gateway_loop().freeze({});
  for (const auto& machine : world_.machines) {
    machine->loop().freeze({});
    // What a failed flush has doomed must not look durable to the next incarnation.
    if (broken_[machine->number()]) machine->stop(MachineEnd::power_loss);
    broken_[machine->number()] = false;
    machine->clear_disk_faults();
  }
  world_.start();
}

void ClusterTroubles::control(bool to_all) {
  if (world_.drop_departed()) world_.coverage.hit("cluster.member_left");
  for (uint32_t number = 0; number < world_.map.group_count(); ++number) {
    const engine::GroupId group(number);
    const bool single = !world_.map.groups[number].replicated();
    if (staying(group) >= wanted_replicas_ || world_.sim.now() < convert_at_ || world_.rng.chance(1, 2)) continue;
    if (world_.is_in_split(group)) continue;
    if (add_replica(group) && single) world_.coverage.hit("cluster.converted");
  }
  const auto gets_it = [&] { return to_all || !maps_lag_ || world_.rng.chance(1, 4); };
  for (const auto& machine : world_.machines) {
    const bool can_hear = machine->running() && !machine->loop().frozen();
    const bool held = !to_all && world_.sim.now() < map_held_until_[machine->number()];
    if (machine->map().epoch < world_.map.epoch && can_hear && !held && gets_it()) machine->give_map(world_.map);
  }
  if (world_.gateway().epoch() < world_.map.epoch && gets_it()) world_.gateway().set_map(world_.map);
}

bool ClusterTroubles::is_settled() const {
  for (uint32_t number = 0; number < world_.map.group_count(); ++number) {
    const engine::GroupId group(number);
    const bool complete = staying(group) >= wanted_replicas_ && world_.map.groups[number].leaving.empty();
    if (!complete || world_.is_in_split(group) || !world_.has_members_of_map(group)) return false;
  }
  return true;
}

}  // namespace cairn::scenarios
