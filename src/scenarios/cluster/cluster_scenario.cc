#include "scenarios/cluster/cluster_scenario.h"

#include <algorithm>
#include <array>
#include <map>
#include <optional>

#include "scenarios/cluster/cluster_troubles.h"
#include "scenarios/cluster/cluster_workload.h"
#include "scenarios/runner/run_outcome.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

constexpr Duration kFailoverTime = seconds(3);

bool fails_one_at_a_time(uint64_t seed) { return seed % 4 == 0; }

ClusterWorld::Shape draw_cluster_shape(const RunInput& input) {
  SeededRng rng(input.seed);
  constexpr std::array<uint32_t, 12> kMachines = {3, 3, 3, 3, 4, 4, 5, 5, 6, 7, 8, 9};
  constexpr std::array<uint32_t, 10> kReplicas = {3, 3, 3, 3, 3, 5, 2, 1, 0, 0};
  ClusterWorld::Shape shape;
  shape.machines = kMachines.at(rng.below(kMachines.size()));
  shape.groups = static_cast<uint32_t>(1 + rng.below(3));
  shape.replicas = kReplicas.at(rng.below(fails_one_at_a_time(input.seed) ? 6 : kReplicas.size()));
  if (shape.replicas > shape.machines) shape.replicas = 3;
  shape.data_bytes = uint64_t{8} << 20;
  shape.checkpoint_interval = rng.chance(1, 3) ? milliseconds(300) : seconds(30);
  // It takes two checkpoints of one chunk to show.
  if (input.bug == raft::PlantedBug::delta_forgets_slots) shape.checkpoint_interval = milliseconds(100);
  shape.format = draw_format(input);
  shape.machine = MachineShape::draw(input);
  shape.witnesses = true;
  return shape;
}

std::optional<engine::Window> draw_cluster_window(ClusterWorld& world) {
  SeededRng rng = world.sim.make_rng("window");
  if (world.input.fixed_shape || rng.chance(1, 2)) return std::nullopt;
  // In any of the first groups, and far from their ends.
  return static_cast<engine::Window>(0x1234 + 0x4000 * rng.below(4));
}

class ClusterScenario {
 public:
  explicit ClusterScenario(const RunInput& input)
      : single_(fails_one_at_a_time(input.seed)),
        world_(input, draw_cluster_shape(input)),
        workload_(world_, draw_cluster_window(world_)),
        troubles_(world_, &workload_, single_) {}
  RunOutcome run();

 private:
  void work_for(Duration time);
  void let_time_pass(Duration time);
  void maybe_upgrade();
  void idle();
  void storm();
  void calm();
  bool settle();
  void check_leaders();
  void compare_replicas(engine::GroupId group);
  void check_chunk_owners();
  void count_what_happened();

  const bool single_;
  ClusterWorld world_;
  ClusterWorkload workload_;
  ClusterTroubles troubles_;
  std::map<std::pair<engine::GroupId, raft::Term>, raft::MemberId> leaders_;
  std::map<uint32_t, std::pair<raft::Index, uint64_t>>
      committed_epochs_;  // by group: the latest membership that was seen
};

void ClusterScenario::work_for(Duration time) {
  for (const Time end = world_.sim.now() + time; world_.sim.now() < end && world_.check.ok();) {
    workload_.fire(1 + world_.rng.below(3));
    let_time_pass(microseconds(static_cast<int64_t>(world_.rng.below(world_.rng.chance(1, 3) ? 2'000 : 200'000))));
    troubles_.control(false);
    check_leaders();
  }
}

// A leader's first moments are too short for calls at random times to meet them.
void ClusterScenario::let_time_pass(Duration time) {
  for (uint32_t number = 0; number < world_.map.group_count(); ++number) {
    const engine::GroupId group(number);
    const auto is_leader = [group](const auto& machine) {
      const replica::RaftLog* log = machine->loop().frozen() ? nullptr : machine->log(group);
      return log != nullptr && log->raft().role() == raft::Role::leader;
    };
    const auto is_led = [&] { return std::ranges::any_of(world_.machines, is_leader); };
    if (!world_.map.groups[number].replicated() || is_led()) continue;
    const Time end = world_.sim.now() + time;
    if (world_.sim.run_until(is_led, time) == Simulator::Stop::done) {
      workload_.fire_at(**std::ranges::find_if(world_.machines, is_leader), group);
    }
    time = std::max(end - world_.sim.now(), Duration{});
  }
  world_.sim.run_for(time);
}

void ClusterScenario::check_leaders() {
  for (uint32_t number = 0; number < world_.map.group_count(); ++number) {
    const engine::GroupId group(number);
    for (const auto& machine : world_.machines) {
      const replica::RaftLog* log = machine->log(group);
      if (log == nullptr || log->raft().role() != raft::Role::leader) continue;
      const raft::Raft& raft = log->raft();
      const auto known = leaders_.try_emplace({group, raft.term()}, raft.self()).first;
      world_.check.that(known->second == raft.self(), "group {} has two leaders in term {}", number, raft.term().value);
      auto& [index, epoch] = committed_epochs_[number];
      if (raft.log().members_since() > raft.commit() || raft.commit() < index) continue;
      world_.check.that(raft.log().members().map_epoch >= epoch,
                        "group {} has gone back to the members of an older map", number);
      index = raft.commit();
      epoch = raft.log().members().map_epoch;
    }
  }
}

void ClusterScenario::maybe_upgrade() {
  if (upgrade::is_stepped(world_.map) || world_.input.fixed_shape || !world_.rng.chance(1, 5)) return;
  upgrade::take_step(world_.map);
  ++world_.map.epoch;
  troubles_.control(false);
  world_.coverage.hit("cluster.format_step");
}

// Long enough for groups to go quiet, or to be on their way there.
void ClusterScenario::idle() {
  maybe_upgrade();
  world_.sim.run_for(milliseconds(static_cast<int64_t>(2000 + world_.rng.below(2000))));
  for (uint32_t group = 0; group < world_.map.group_count(); ++group) {
    const ClusterMachine* leader = world_.leader_of(engine::GroupId(group));
    if (leader != nullptr && leader->log(engine::GroupId(group))->raft().is_quiet())
      world_.coverage.hit("cluster.quiet");
  }
}

void ClusterScenario::storm() {
  Rng& rng = world_.rng;
  for (uint64_t left = single_ ? 2 : 2 + rng.below(5); left > 0 && world_.check.ok(); --left) {
    const bool idles = rng.chance(1, 2);
    if (idles) idle();
    const bool stays_idle = idles && rng.chance(2, 3);
    // Writes are at every stage of their way when it strikes.
    if (!stays_idle) workload_.fire(4 + rng.below(8));
    maybe_upgrade();
    world_.sim.run_for(microseconds(static_cast<int64_t>(rng.below(600))));
    troubles_.strike();
    // A quiet group has to notice by itself.
    if (stays_idle) world_.sim.run_for(milliseconds(static_cast<int64_t>(rng.below(2000))));
    workload_.fire(rng.below(6));
    work_for(milliseconds(static_cast<int64_t>(single_ ? 2000 : rng.below(rng.chance(1, 2) ? 300 : 2500))));
    if (single_) (void)world_.wait_until([this] { return workload_.is_idle(); }, kFailoverTime);
    if (!single_ && !rng.chance(1, 3)) continue;
    troubles_.repair();
    work_for(milliseconds(static_cast<int64_t>(rng.below(1000))));
    // Whole again means also that the followers' word has reached the leaders.
    if (single_ && settle()) world_.sim.run_for(milliseconds(400));
  }
}

bool ClusterScenario::settle() {
  const bool settled = world_.wait_until(
      [this] {
        troubles_.control(true);
        return troubles_.is_settled() && world_.replicas_are_level();
      },
      seconds(60));
  return world_.check.that(settled, "nothing is broken, and the groups don't become whole:{}",
                           settled ? "" : world_.describe());
}

void ClusterScenario::compare_replicas(engine::GroupId group) {
  // The object store's background work may write meanwhile.
  for (int tries = 0; tries < 10 && settle(); ++tries) {
    const std::string before = world_.describe();
    const std::optional<std::string> difference = world_.difference_of_replicas(group);
    if (!difference) return;
    if (world_.describe() == before) return world_.check.fail("group {}: {}{}", group.value, *difference, before);
  }
  world_.check.fail("group {} doesn't come to rest", group.value);
}

// A chunk that a split has left with the wrong group would take space for good, or come back.
void ClusterScenario::check_chunk_owners() {
  for (const auto& machine : world_.machines) {
    for (const auto* own : machine->shards()) {
      engine::Shard& shard = *own->shard;
      const auto is_misplaced = [&](const engine::ChunkId& chunk) {
        const engine::GroupId group = shard.stat(chunk)->group;
        return group != world_.map.group_of_chunk(chunk) || world_.member_of(group, *machine) == 0;
      };
      const bool clean =
          world_.wait_until([&] { return std::ranges::none_of(shard.list({}, SIZE_MAX), is_misplaced); }, seconds(10));
      world_.check.that(clean, "machine {} keeps a chunk under the wrong group:{}", machine->number(),
                        clean ? "" : world_.describe());
      const Result<void> space = world_.sim.run(machine->loop(), &engine::Shard::check_space, &shard);
      world_.check.that(space.has_value(), "machine {}: {}", machine->number(), space ? "" : space.error().to_string());
    }
  }
}

void ClusterScenario::calm() {
  troubles_.repair();
  troubles_.control(true);
  world_.check.that(world_.wait_until([this] { return workload_.is_idle(); }, seconds(30)),
                    "a call outlasts its deadline");
  workload_.reach_each_group();
  workload_.delete_filling();
  if (!world_.check.ok() || !settle()) return;
  workload_.read_everything();
  workload_.write_to_each_group();
  workload_.check_histories();
  check_chunk_owners();
  for (uint32_t group = 0; group < world_.map.group_count() && world_.check.ok(); ++group)
    compare_replicas(engine::GroupId(group));
}

void ClusterScenario::count_what_happened() {
  world_.count_formats();
  for (const auto& machine : world_.machines) {
    if (machine->running() && machine->registry().counter("client_follower_reads_total", "").value() > 0) {
      world_.coverage.hit("cluster.follower_read");
    }
    for (uint32_t group = 0; group < world_.map.group_count(); ++group) {
      const replica::RaftLog* log = machine->log(engine::GroupId(group));
      if (log == nullptr || log->state().copied_until <= raft::Index(world_.map.groups[group].split_epoch != 0 ? 1 : 0))
        continue;
      const control::GroupEntry& entry = world_.map.groups[group];
      if (entry.split_epoch == entry.epoch) world_.coverage.hit("cluster.split_missed");
      world_.coverage.hit(log->state().floor == raft::Index() ? "cluster.rebuilt" : "cluster.caught_up");
    }
  }
}

RunOutcome ClusterScenario::run() {
  for (const auto* name : {"cluster.chunk", "cluster.key", "cluster.object", "cluster.cloned", "cluster.swapped",
                           "cluster.outcome_unknown", "cluster.failed", "cluster.filled", "cluster.converted",
                           "cluster.member_left", "cluster.rebuilt", "cluster.caught_up", "trouble.clock_drift",
                           "cluster.trouble_in_split", "cluster.split_missed"}) {
    world_.coverage.expect(name);
  }
  world_.coverage.expect("cluster.quiet");
  world_.coverage.expect("cluster.follower_read");
  world_.coverage.expect("cluster.format_step");
  world_.coverage.expect("cluster.widened");
  world_.coverage.expect("cluster.waited_for_room");
  if (workload_.window()) {
    // A forecast may change at any time, and differ between nodes.
    world_.room_forecast = [&world = world_](engine::GroupId) {
      if (world.rng.chance(1, 4)) return false;
      world.coverage.hit("cluster.waited_for_room");
      return true;
    };
  }
  if (world_.rng.chance(1, 4)) world_.net.set_faults({.delay_max = milliseconds(2)});
  world_.shape.machine.count_in(world_.coverage);
  troubles_.prepare();
  world_.start();
  world_.check.that(world_.wait_for_leaders(seconds(10)), "a new group has no leader");
  if (world_.check.ok()) workload_.make_bucket();
  if (single_ && settle()) workload_.expect_answers_within(kFailoverTime);
  work_for(milliseconds(300));
  storm();
  if (world_.check.ok()) calm();
  count_what_happened();
  workload_.cancel();
  world_.kill_all();  // their users refer to the workload
  return outcome_of(world_.check, troubles_, world_.sim, world_.coverage);
}

}  // namespace

RunOutcome run_cluster_scenario(const RunInput& input) {
  ClusterScenario scenario(input);
  return scenario.run();
}

}  // namespace cairn::scenarios
