#include "scenarios/coded/coded_scenario.h"

#include <algorithm>
#include <array>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/units.h"
#include "control/sets.h"
#include "engine/geometry.h"
#include "node/faults/fault_detector.h"
#include "scenarios/cluster/sim_controller.h"
#include "scenarios/coded/coded_workload.h"
#include "scenarios/runner/run_outcome.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

constexpr uint32_t kCodedParity = 2;
constexpr Duration kCodedControlInterval = milliseconds(500);
constexpr uint32_t kMostSetsOfPool = 3;

ClusterWorld::Shape draw_coded_shape(uint64_t seed) {
  SeededRng rng(seed);
  return {.machines = static_cast<uint32_t>(5 + rng.below(3)),
          .groups = 1,
          .replicas = 2 * kCodedParity + 1,
          .data_bytes = uint64_t{32} << 20,
          .checkpoint_interval = seconds(rng.chance(1, 3) ? 2 : 30),
          .format = upgrade::kLatestFormat,
          .fragment_bytes = engine::kUnitBytes * (rng.chance(1, 3) ? 2 : 1)};
}

class CodedScenario {
 public:
  explicit CodedScenario(const RunInput& input) : world_(input, draw_coded_shape(input.seed)) {}
  RunOutcome run();
  std::string to_string() const { return history_; }

 private:
  struct Fault {
    const char* name;
    void (CodedScenario::*strike)(ClusterMachine& victim);
  };
  static const std::array<Fault, 6> kFaults;

  Duration up_to(uint64_t ms) { return milliseconds(static_cast<int64_t>(rng_.below(ms))); }
  ClusterMachine& intact_machine();
  void prepare();
  void start(ClusterMachine& machine);
  void pass(Duration time, bool with_requests);
  void stir();
  void strike(const Fault& fault);
  void repair();
  void settle();
  // Tries again and again, while the controller works.
  void reach(std::string_view what, Duration limit, const std::function<Result<void>()>& goal);
  void survive_faults();
  void lose_too_many();
  Result<void> compare_positions(bool must_be_empty);

  void destroy_disk(ClusterMachine& victim);
  void kill(ClusterMachine& victim) {
    victim.stop(rng_.chance(1, 2) ? ClusterMachine::End::kill : ClusterMachine::End::power_loss);
  }
  void freeze(ClusterMachine& victim) { victim.loop().freeze(seconds(600)); }
  void isolate(ClusterMachine& victim) { world_.isolate(victim); }
  void hang_disk(ClusterMachine& victim) {
    victim.disk().faults().writes_hang = victim.disk().faults().reads_hang = true;
  }
  void corrupt_pages(ClusterMachine& victim);

  ClusterWorld world_;
  Simulator& sim_ = world_.sim;
  Rng& rng_ = world_.rng;
  Check& check_ = world_.check;
  SimController controller_{world_, seconds(world_.input.seed % 3 == 0 ? 600 : 3)};
  CodedWorkload workload_{world_, {"wide", "narrow", "wide", "default"}, 600 * kKiB};
  std::vector<control::PoolId> pools_;
  std::set<uint32_t> victims_;
  Time control_at_{};
  std::string history_;
};

const std::array<CodedScenario::Fault, 6> CodedScenario::kFaults = {
    {{"fault.destroyed_disk", &CodedScenario::destroy_disk},
     {"fault.kill", &CodedScenario::kill},
     {"fault.freeze", &CodedScenario::freeze},
     {"fault.isolated", &CodedScenario::isolate},
     {"fault.hung_disk", &CodedScenario::hang_disk},
     {"fault.corrupt_pages", &CodedScenario::corrupt_pages}}};

ClusterMachine& CodedScenario::intact_machine() {
  for (;;) {
    const auto number = static_cast<uint32_t>(rng_.below(world_.machines.size()));
    if (!victims_.contains(number)) return *world_.machines[number];
  }
}

void CodedScenario::start(ClusterMachine& machine) {
  machine.give_map(world_.map);
  machine.start();
  machine.node().start_device_watch();
  machine.node().faults().start();
}

void CodedScenario::prepare() {
  const auto machines = static_cast<uint32_t>(world_.machines.size());
  const uint32_t data = std::min(machines - kCodedParity, 4U);
  history_ = fmt::format("{} machines, {}+{}:", machines, data, kCodedParity);
  world_.map.replicas = world_.shape.replicas;
  pools_.push_back(controller_.add_coded_pool({.name = "wide", .code = {data, kCodedParity}}, 0));
  pools_.push_back(controller_.add_coded_pool(
      {.name = "narrow", .storage_classes = {CodedWorkload::kStorageClass}, .code = {2, kCodedParity}}, machines - 2));
  ++world_.map.epoch;
  world_.publish_map();
  world_.bucket_worker = object::BucketWorker::Options{.lifecycle_interval = seconds(8),
                                                       .index_limits = {.versions = rng_.chance(1, 4) ? 3U : 1000U}};
  for (const auto& machine : world_.machines) start(*machine);
  settle();
  if (check_.ok()) workload_.make_bucket();
}

void CodedScenario::pass(Duration time, bool with_requests) {
  for (const Time end = sim_.now() + time; sim_.now() < end && check_.ok();) {
    if (with_requests) workload_.fire(1 + rng_.below(2));
    sim_.run_for(up_to(rng_.chance(1, 3) ? 3 : 500));
    if (sim_.now() < control_at_) continue;
    control_at_ = sim_.now() + kCodedControlInterval;
    (void)controller_.control();
  }
}

// So that a fault meets writes, splits and conversions at each stage of their way.
void CodedScenario::stir() {
  const control::PoolId pool = pools_[rng_.below(pools_.size())];
  const control::PoolEntry& entry = world_.map.pools[pool.value];
  if (rng_.chance(1, 3)) {
    workload_.start_conversion();
    // To the moment when the converters look.
    pass(seconds(4) - nanoseconds(sim_.now().ns % seconds(4).ns) - milliseconds(500), true);
    sim_.run_for(seconds(4) - nanoseconds(sim_.now().ns % seconds(4).ns));
  } else if (rng_.chance(1, 2) && entry.groups.size() < size_t{kMostSetsOfPool} * entry.code.width() &&
             controller_.split_set(pool)) {
    intact_machine().give_map(world_.map);
    workload_.fire(2);
    sim_.run_for(up_to(20));
    (void)controller_.control();
  }
  workload_.fire(3);
  sim_.run_for(microseconds(static_cast<int64_t>(rng_.below(rng_.chance(1, 2) ? 1500 : 20'000))));
}

void CodedScenario::strike(const Fault& fault) {
  ClusterMachine& victim = intact_machine();
  victims_.insert(victim.number());
  history_ += fmt::format(" {} of {} at {:.1f} s;", fault.name, victim.number(), (sim_.now() - Time{}).seconds());
  sim_.trace().event(fault.name, victim.number());
  world_.coverage.hit(fault.name);
  (this->*fault.strike)(victim);
}

// As after "device add" and "device remove".
void CodedScenario::destroy_disk(ClusterMachine& victim) {
  victim.stop(ClusterMachine::End::power_loss);
  control::ClusterMap& map = world_.map;
  std::ranges::find(map.devices, victim.device(), &control::DeviceEntry::id)->draining = true;
  victim.replace_disk(world_.shape.data_bytes);
  map.devices.push_back(
      {.id = victim.device(), .node = victim.id(), .shards = 1, .first_shard = map.next_shard(victim.id())});
  ++map.epoch;
  if (rng_.chance(1, 2)) start(victim);
}

// With a restart, which writes the data back and empties the caches.
void CodedScenario::corrupt_pages(ClusterMachine& victim) {
  victim.stop(ClusterMachine::End::stop);
  for (int page = 0; page < 40; ++page)
    (void)victim.disk().rot(engine::kMinJournalBytes + engine::kUnitBytes, victim.disk().size_bytes());
  start(victim);
}

void CodedScenario::repair() {
  history_ += fmt::format(" repair at {:.1f} s;", (sim_.now() - Time{}).seconds());
  world_.heal();
  for (const auto& machine : world_.machines) {
    machine->loop().freeze({});
    machine->disk().faults() = {};
    if (!machine->running()) start(*machine);
    // Otherwise the next faults could meet corruption that nobody has found.
    if (victims_.erase(machine->number()) == 0) continue;
    machine->shard().start_scrub();
    machine->node().parity_scrub().request();
  }
}

void CodedScenario::reach(std::string_view what, Duration limit, const std::function<Result<void>()>& goal) {
  for (const Time end = sim_.now() + limit; check_.ok(); pass(kCodedControlInterval, false)) {
    const Result<void> reached = goal();
    if (reached) return;
    check_.that(sim_.now() < end, "{}: {}{}", what, reached.error().to_string(),
                sim_.now() < end ? "" : world_.describe());
  }
}

void CodedScenario::settle() {
  reach("nothing is broken, and the cluster doesn't become healthy", seconds(150), [this]() -> Result<void> {
    const bool moves = controller_.control();
    const cluster::Survey seen = controller_.survey();
    const cluster::Health health = cluster::health_of(seen);
    const auto is_scrubbing = [](const auto& machine) {
      return machine->shard().scrub_status().asked || machine->node().parity_scrub().is_requested();
    };
    const auto is_at_rest = [this](const control::GroupEntry& group) {
      return group.replicas.size() == world_.map.replicas_of(group.pool);
    };
    if (std::ranges::any_of(world_.machines, is_scrubbing)) return Error(Errc::busy, "a scrub runs");
    const auto is_changing = [](const cluster::GroupCondition& group) { return !group.earlier_voters.empty(); };
    if (std::ranges::any_of(cluster::assess(seen), is_changing)) return Error(Errc::busy, "voters change");
    if (!moves && health.healthy && workload_.is_idle() && std::ranges::all_of(world_.map.groups, is_at_rest)) {
      for (const cluster::PoolSummary& pool : health.pools) {
        check_.that(pool.tolerance.failures == kCodedParity, "healthy pool {} survives {} failures", pool.name,
                    pool.tolerance.failures);
      }
      return {};
    }
    if (std::ranges::count(health.problems, "corruption", &cluster::Problem::code) > 0) {
      for (const auto& machine : world_.machines) machine->shard().start_scrub();
    }
    return Error(Errc::busy, health.problems.empty()
                                 ? "no problem is named"
                                 : health.problems.front().what + "; " + health.problems.front().cure);
  });
}

void CodedScenario::survive_faults() {
  for (uint32_t count = 0; count < kCodedParity && check_.ok(); ++count) {
    if (count == 0 || rng_.chance(3, 4)) stir();
    strike(kFaults.at(rng_.chance(1, 2) ? 0 : rng_.below(kFaults.size())));
    pass(up_to(rng_.chance(1, 2) ? 600 : 6000), true);
  }
  reach("two machines have faults, and objects can't be read", seconds(20),
        [this] { return workload_.read_all(intact_machine()); });
  reach("two machines have faults, and objects can't be written", seconds(20),
        [this] { return workload_.write_one(intact_machine()); });
  pass(up_to(4000), true);
  repair();
  pass(up_to(2000), true);
  settle();
}

// Reads may fail, and the workload notices any wrong byte.
void CodedScenario::lose_too_many() {
  world_.coverage.hit("fault.too_many");
  stir();
  for (uint32_t count = 0; count <= kCodedParity; ++count) strike(kFaults.at(1));
  pass(seconds(2) + up_to(8000), true);
  repair();
  settle();
}

// All positions of a set have the same stripes.
Result<void> CodedScenario::compare_positions(bool must_be_empty) {
  ClusterMachine& machine = intact_machine();
  std::vector<engine::ChunkId> of_first;
  for (const control::PoolEntry& pool : world_.map.pools) {
    for (const engine::GroupId group : pool.groups) {
      TRY(std::vector<engine::ChunkId> stripes,
          sim_.run(machine.loop(), &client::Client::chunk_list, &machine.node().client(), group, engine::ChunkId(),
                   size_t{10'000}, client::CallContext()));
      if (must_be_empty && !stripes.empty())
        return Error(Errc::busy, fmt::format("group {} has chunk {}", group.value, stripes.front().to_string()));
      for (engine::ChunkId& stripe : stripes) stripe = control::fragment_of(stripe, 0);
      if (world_.map.groups[group.value].position == 0) of_first = stripes;
      if (stripes != of_first)
        return Error(Errc::busy, fmt::format("group {} has {} fragments, and the first of its set {}", group.value,
                                             stripes.size(), of_first.size()));
    }
  }
  return {};
}

RunOutcome CodedScenario::run() {
  for (const Fault& fault : kFaults) world_.coverage.expect(fault.name);
  for (const char* const name :
       {"fault.too_many", "coded.conversion", "coded.transition", "coded.set_split", "coded.position_replaced"})
    world_.coverage.expect(name);
  prepare();
  pass(seconds(2), true);
  for (uint64_t left = 1 + rng_.below(2); left > 0 && check_.ok(); --left) survive_faults();
  if (check_.ok() && rng_.chance(1, 5)) lose_too_many();
  reach("nothing is broken, and a conversion doesn't end", seconds(60),
        [this] { return workload_.check_converted(intact_machine()); });
  reach("nothing is broken, and objects can't be read", {}, [this] { return workload_.read_all(intact_machine()); });
  // What writes that were given up have left is swept after a restart.
  for (const auto& machine : world_.machines) {
    machine->stop(ClusterMachine::End::kill);
    start(*machine);
  }
  if (world_.input.seed % 2 == 0) {
    reach("nothing is broken, and orphans can't be deleted", seconds(60), [this]() -> Result<void> {
      ClusterMachine& machine = intact_machine();
      TRY(sim_.run(machine.loop(), &object::Janitor::delete_orphans, &machine.node().janitor(),
                   object::CallContext{.deadline = sim_.now() + seconds(20)}));
      return {};
    });
  }
  settle();
  reach("the positions of a set differ", seconds(90), [this] { return compare_positions(false); });
  reach("nothing is broken, and objects can't be deleted", seconds(10),
        [this] { return workload_.delete_all(intact_machine()); });
  reach("the space of deleted objects doesn't return", seconds(90), [this] { return compare_positions(true); });
  world_.heal();
  world_.kill_all();  // What runs on them refers to the workload.
  return outcome_of(check_, *this, sim_, world_.coverage);
}

}  // namespace

RunOutcome run_coded_scenario(const RunInput& input) {
  CodedScenario scenario(input);
  return scenario.run();
}

}  // namespace cairn::scenarios
