#include "scenarios/operator/operator_scenario.h"

#include <algorithm>
#include <array>
#include <functional>

#include "scenarios/cluster/latent_corruption.h"
#include "scenarios/operator/admin_shell.h"
#include "scenarios/operator/last_copy.h"
#include "scenarios/runner/run_outcome.h"

namespace cairn::scenarios {
namespace {

class OperatorScenario {
 public:
  explicit OperatorScenario(const RunInput& input) : site_(input) {}
  RunOutcome run();

 private:
  template <typename Items>
  auto any_of(const Items& items) {
    return items[rng_.below(items.size())];
  }
  // Tries again and again, while the controller works.
  void reach(std::string_view what, Duration limit, const std::function<Result<void>()>& goal);
  void prepare();
  void work();
  void step();

  void unplug(const Site::Bay& bay);
  void plug(const Site::Bay& bay);
  void power_off(ClusterMachine& machine);
  void strike();
  void bring_back_one();
  void swap_faults();

  void type(const std::string& command);
  void follow_cure();
  void cure_while_stale();
  void recover_without_majority();
  void type_any_command();

  void test_tolerance();
  void test_maintenance();
  void test_salvage(std::set<Id128> abandoned);
  void test_healthy();
  void test_advice();
  void drop_copies_of(const std::vector<Site::Bay>& holders);
  void test_latent_corruption();
  void bring_back_all();
  void replace_missing_parts();
  Result<void> check_at_rest();
  void settle();
  Result<void> read_all(Time until = Time::never());
  void delete_named_losses(const cluster::Health& health);
  Result<void> check_none_lost();

  Site site_;
  ClusterWorld& world_ = site_.world;
  Rng& rng_ = world_.rng;
  Check& check_ = world_.check;
  ObjectLedger ledger_{world_};
  AdminShell shell_{site_, ledger_};
};

void OperatorScenario::reach(std::string_view what, Duration limit, const std::function<Result<void>()>& goal) {
  for (const Time end = world_.sim.now() + limit; check_.ok(); site_.pass(milliseconds(250))) {
    const Result<void> reached = goal();
    if (reached) return;
    if (world_.sim.now() < end) continue;
    std::string problems;
    for (const cluster::Health health = site_.health(); const cluster::Problem& problem : health.problems)
      problems += fmt::format("\n  {}; {}", problem.what, problem.cure);
    check_.fail("{}: {}{}", what, reached.error().to_string(), problems);
  }
}

void OperatorScenario::prepare() {
  settle();
  const auto create =
      cluster::create_pool(site_.survey(), Site::kPool, {.domain = site_.layout.domain, .code = site_.layout.code});
  if (!create || !site_.change(*create))
    return check_.fail("the pool can't be made: {}", create ? "" : create.error().message());
  settle();
  reach("the bucket can't be made", {}, [this] { return ledger_.make_bucket(*site_.any_node(), Site::kPool); });
  site_.pass(milliseconds(250));
}

void OperatorScenario::work() {
  for (uint64_t left = rng_.below(3); left > 0 && site_.any_node() != nullptr; --left) {
    if (ledger_.size() > 0 && rng_.chance(1, 6)) ledger_.start_delete(*site_.any_node(), rng_.below(ledger_.size()));
    ledger_.start_put(*site_.any_node());
  }
  site_.pass(
      microseconds(static_cast<int64_t>(rng_.below(any_of(std::array<uint64_t, 4>{500, 20'000, 600'000, 3'000'000})))));
}

void OperatorScenario::unplug(const Site::Bay& bay) {
  if (bay.machine->loop().frozen()) power_off(*bay.machine);
  if (bay.drive->attached) site_.note("unplugs " + AdminShell::name_of(*bay.drive));
  bay.machine->detach(*bay.drive);
}

void OperatorScenario::plug(const Site::Bay& bay) {
  if (bay.drive->attached || bay.machine->loop().frozen() || site_.destroyed.contains(bay.drive->id)) return;
  site_.note("plugs in " + AdminShell::name_of(*bay.drive));
  bay.machine->attach(*bay.drive);
}

void OperatorScenario::power_off(ClusterMachine& machine) {
  if (machine.running()) site_.note(fmt::format("m{} dies", machine.number()));
  machine.stop(rng_.chance(1, 2) ? ClusterMachine::End::kill : ClusterMachine::End::power_loss);
}

void OperatorScenario::strike() {
  const Site::Bay bay = any_of(site_.bays());
  if (site_.layout.machines == 1 || rng_.chance(1, 2)) return unplug(bay);
  if (!bay.machine->running() || rng_.chance(3, 4)) return power_off(*bay.machine);
  site_.note(fmt::format("m{} freezes", bay.machine->number()));
  bay.machine->loop().freeze(seconds(3600));
}

void OperatorScenario::bring_back_one() {
  std::vector<Site::Bay> absent = site_.bays();
  std::erase_if(absent, [](const Site::Bay& bay) { return bay.drive->attached && Site::responds(*bay.machine); });
  if (absent.empty()) return;
  const Site::Bay bay = any_of(absent);
  if (Site::responds(*bay.machine)) return plug(bay);
  site_.note(fmt::format("m{} returns", bay.machine->number()));
  site_.start(*bay.machine);
}

// What was absent returns, and has no time to catch up before others are.
void OperatorScenario::swap_faults() {
  site_.note("all machines restart");
  world_.kill_all();
  for (const Site::Bay& bay : site_.bays()) plug(bay);
  const uint32_t parity = site_.layout.code.parity;
  for (uint64_t left = rng_.chance(1, 2) ? parity : rng_.below(parity + 2); left > 0; --left)
    unplug(any_of(site_.bays()));
  for (const auto& machine : world_.machines) site_.start(*machine);
}

void OperatorScenario::type(const std::string& command) {
  (void)shell_.run(command);
  if (!shell_.abandoned().empty() && rng_.chance(1, 2)) test_salvage(shell_.abandoned());
}

void OperatorScenario::follow_cure() {
  const cluster::Health health = site_.health();
  std::vector<std::string> cures = health.advice;
  for (const cluster::Problem& problem : health.problems) {
    const bool is_cautious = world_.input.seed % 2 == 0;
    if (problem.cure.contains("cairn") && !(is_cautious && problem.cure.contains("--lost")))
      cures.push_back(problem.cure);
  }
  if (cures.empty()) return;
  if (rng_.chance(1, 2)) cures = {any_of(cures)};
  for (const std::string& cure : cures) {
    for (const std::string& command : AdminShell::commands_in(cure)) type(command);
  }
}

// Single steps seldom come in this order.
void OperatorScenario::cure_while_stale() {
  strike();
  for (int round = 0; round < 3; ++round) work();
  swap_faults();
  site_.pass(seconds(1));
  follow_cure();
}

void OperatorScenario::recover_without_majority() {
  for (int round = 0; round < 3; ++round) work();
  site_.pass(seconds(1));
  for (size_t i = (world_.machines.size() - 1) / 2; i < world_.machines.size(); ++i) power_off(*world_.machines[i]);
  site_.pass(seconds(3));
  type("cluster recover");
}

void OperatorScenario::type_any_command() {
  const std::string device = AdminShell::name_of(*any_of(site_.bays()).drive);
  const std::string node = any_of(world_.map.nodes).name;
  const std::string_view domain = name_of(static_cast<control::FailureDomain>(rng_.below(4)));
  type(any_of(std::vector<std::string>{
      "device add PATH", "device drain " + device, fmt::format("device drain {} --stop", device),
      "device remove " + device, "device remove DEVICE", "device remove DEVICE --lost", "device salvage PATH",
      "node drain " + node, fmt::format("node drain {} --stop", node), "node remove " + node, "node remove NODE --dead",
      "node remove NODE --lost", "cluster recover", "cluster token",
      fmt::format("pool set {} --failure-domain {}", Site::kPool, domain),
      fmt::format("pool set {} --fragments-per-domain {}", Site::kPool, 1 + rng_.below(site_.layout.code.parity)),
      fmt::format("pool set default --replicas {}", 3 + rng_.below(3))}));
}

Result<void> OperatorScenario::read_all(Time until) {
  TRY(ledger_.read_all(*site_.any_node(), until));
  return {};
}

void OperatorScenario::test_tolerance() {
  const bool destroys = ledger_.is_idle() && rng_.chance(1, 4);
  const Time asked = world_.sim.now();
  const cluster::Health health = site_.health();
  const auto [failures, domain, limit, blocked_by] =
      std::ranges::find(health.pools, Site::kPool, &cluster::PoolSummary::name)->tolerance;
  if (failures == 0) return;
  site_.note(fmt::format("health says that {} {}s may fail{}", failures, name_of(domain),
                         destroys ? "; they are destroyed" : ""));
  world_.coverage.hit(health.healthy ? "operator.tolerance_when_healthy" : "operator.tolerance_when_degraded");
  const control::Topology topology(world_.map);
  const auto domain_of = [&](const Site::Bay& bay) {
    return topology.domain_of(domain, topology.slot_of({.device = bay.drive->id}).device);
  };
  for (uint32_t count = 0; count < failures; ++count) {
    std::vector<Site::Bay> working = site_.bays();
    std::erase_if(working, [](const Site::Bay& bay) { return !bay.drive->attached || !Site::responds(*bay.machine); });
    const uint32_t victim = domain_of(any_of(working));
    for (const Site::Bay& bay : working) {
      if (domain_of(bay) != victim) continue;
      if (domain != control::FailureDomain::device) power_off(*bay.machine);
      if (domain == control::FailureDomain::device || destroys) unplug(bay);
      if (destroys) site_.destroyed.insert(bay.drive->id);
    }
  }
  reach("the pool does not survive what health has promised", seconds(30), [&] { return read_all(asked); });
}

// What could be read before an accepted maintenance can be read without all nodes that are in maintenance.
void OperatorScenario::test_maintenance() {
  const Time asked = world_.sim.now();
  if (site_.any_node() == nullptr || !read_all(asked)) return;
  const control::NodeEntry node = any_of(world_.map.nodes);
  if (!shell_.run(fmt::format("node maintenance {} --for {}s", node.name, 1 + rng_.below(10)))) return;
  for (const cluster::Health health = site_.health(); const cluster::Problem& problem : health.problems) {
    if (problem.danger.starts_with("do not stop") && !problem.what.contains(node.name)) return;
  }
  for (const Site::Bay& bay : site_.bays()) {
    if (world_.map.find_node(bay.machine->id())->in_maintenance()) power_off(*bay.machine);
  }
  reach("a maintenance has made data unavailable", seconds(30), [&] { return read_all(asked); });
}

// If the drives that were given up are intact, and nothing else was absent, all their objects can be had again.
void OperatorScenario::test_salvage(std::set<Id128> abandoned) {
  const auto is_abandoned = [&](const Site::Bay& bay) {
    return abandoned.contains(bay.drive->id) || abandoned.contains(bay.machine->id());
  };
  const auto works = [&](const Site::Bay& bay) { return bay.drive->attached && Site::responds(*bay.machine); };
  if (!site_.destroyed.empty() ||
      !std::ranges::all_of(site_.bays(), [&](auto& bay) { return is_abandoned(bay) || works(bay); }))
    return;
  site_.pass(seconds(3));
  if (!std::ranges::all_of(site_.bays(), works)) return;
  reach("fragments can't be taken back", seconds(30), [this]() -> Result<void> {
    TRY(shell_.run("cluster token"));
    return shell_.run("device salvage PATH");
  });
  ledger_.revoke_last_excuse();
  world_.coverage.hit("operator.loss_undone");
  reach("all removed drives were salvaged, and an object is lost", seconds(30), [this] { return read_all(); });
}

void OperatorScenario::step() {
  const uint64_t dice = rng_.below(20);
  if (dice < 4) return strike();
  if (dice < 7) return bring_back_one();
  if (dice < 8) return swap_faults();
  if (dice < 10) return cure_while_stale();
  if (dice < 13) return follow_cure();
  if (dice < 16) return type_any_command();
  if (dice == 18 && world_.map.is_cluster()) return test_maintenance();
  if (dice < 19) return test_tolerance();
  site_.split_set();
}

void OperatorScenario::bring_back_all() {
  site_.note("everything returns");
  for (const auto& machine : world_.machines) site_.start(*machine);
  for (const Site::Bay& bay : site_.bays()) plug(bay);
  reach("all drives are back, and an object is lost that no command has named", seconds(40),
        [this] { return read_all(); });
}

// Until each machine is a member with its number of drives, and none of those is to leave.
void OperatorScenario::replace_missing_parts() {
  for (const auto& machine : world_.machines) {
    if (!site_.is_member(*machine)) site_.join(*machine);
    const control::NodeEntry node = *world_.map.find_node(machine->id());
    if (node.draining) (void)shell_.run(fmt::format("node drain {} --stop", node.name));
    while (std::ranges::count(machine->drives(), true, &SimDrive::attached) < site_.drives_needed())
      site_.add_drive(*machine);
  }
  for (const Site::Bay& bay : site_.bays()) {
    const std::string name = AdminShell::name_of(*bay.drive);
    if (bay.drive->attached && world_.map.find_device(bay.drive->id)->draining)
      (void)shell_.run(fmt::format("device drain {} --stop", name));
  }
  // With as much parity as data, the destroyed drives alone may have taken a write, for all that the others know.
  const Time patience =
      site_.layout.code.parity >= site_.layout.code.data ? world_.sim.now() + seconds(5) : Time::never();
  for (const Site::Bay& bay : site_.bays()) {
    if (bay.drive->attached) continue;
    reach("a destroyed drive can't be replaced", seconds(90), [&] {
      const bool gives_up = world_.sim.now() > patience || ledger_.has_excuses();
      return shell_.run(fmt::format("device remove {}{}", AdminShell::name_of(*bay.drive), gives_up ? " --lost" : ""));
    });
  }
}

void OperatorScenario::delete_named_losses(const cluster::Health& health) {
  const auto problem = std::ranges::find(health.problems, "objects_lost", &cluster::Problem::code);
  for (size_t number = 0; number < ledger_.size() && problem != health.problems.end(); ++number) {
    const std::string name = fmt::format("{}/{}", ObjectLedger::kBucket, ObjectLedger::key_of(number));
    if (!problem->what.contains(name)) continue;
    if (!ledger_.may_be_lost(number)) continue;
    world_.coverage.hit("operator.object_named");
    ledger_.start_delete(*site_.any_node(), number);
  }
}

Result<void> OperatorScenario::check_none_lost() {
  test_healthy();
  TRY(const std::vector<size_t> lost, ledger_.read_all(*site_.any_node()));
  if (lost.empty()) return {};
  delete_named_losses(site_.health());
  site_.pass(seconds(1));
  return Error(Errc::corrupt, "object " + ObjectLedger::key_of(lost.front()));
}

Result<void> OperatorScenario::check_at_rest() {
  const bool moves = site_.pass(milliseconds(20));
  const cluster::Health health = site_.health();
  delete_named_losses(health);
  for (const auto& machine : world_.machines) {
    if (machine->running() && machine->node().groups().leftovers().size() > 0)
      return Error(Errc::busy, "a dropped copy still takes space");
  }
  if (moves || !health.healthy || health.copying_groups > 0 || health.stalled_moves > 0 || !ledger_.is_idle())
    return Error(Errc::busy, "it is not at rest");
  return {};
}

void OperatorScenario::settle() {
  reach("nothing is broken, and the cluster doesn't become healthy", seconds(120), [this] { return check_at_rest(); });
}

void OperatorScenario::test_healthy() {
  if (!site_.health().healthy) return;
  const auto lost = ledger_.read_all(*site_.any_node(), world_.sim.now());
  for (const size_t number : lost.value_or(std::vector<size_t>()))
    check_.that(ledger_.may_be_deleted(number), "health says healthy, and object {} is lost",
                ObjectLedger::key_of(number));
}

// All advice that needs no more hardware is accepted, and comes to an end.
void OperatorScenario::test_advice() {
  for (uint32_t round = 0; check_.that(round < 8, "the advice of health has no end") && check_.ok(); ++round) {
    std::vector<std::string> advice = site_.health().advice;
    std::erase_if(advice,
                  [](const std::string& text) { return text.contains(", grow to") || text.contains(", provide"); });
    if (advice.empty()) return;
    check_.that(shell_.run(AdminShell::commands_in(advice.front()).front()).has_value(), "advice is refused: {}",
                advice.front());
    world_.coverage.hit("operator.advice_followed");
    settle();
  }
}

// Several ways in which the first holder may lose its place in the map.
void OperatorScenario::drop_copies_of(const std::vector<Site::Bay>& holders) {
  const Site::Bay& last = holders.front();
  const std::string name = AdminShell::name_of(*last.drive);
  const uint64_t dice = rng_.below(5);
  if (dice != 0) unplug(last);
  for (size_t i = 2; i < holders.size() && dice == 1; ++i) unplug(holders[i]);
  site_.pass(seconds(3));
  const std::string lower = fmt::format("pool set default --replicas {}", std::max<size_t>(holders.size() - 1, 1));
  (void)shell_.run(std::array<std::string, 5>{"device drain " + name, "cluster recover", lower, "device remove " + name,
                                              "device add PATH"}[dice]);
  site_.pass(seconds(3));
}

void OperatorScenario::test_latent_corruption() {
  LastCopy copy(site_);
  const std::vector<Site::Bay> holders = copy.plant();
  const Id128 last = holders.front().drive->id;
  site_.note("unnoticed corruption makes " + AdminShell::name_of(*holders.front().drive) + " indispensable");
  site_.pass(seconds(3));
  drop_copies_of(holders);
  if (std::ranges::count(world_.map.groups.front().replicas, last, &control::ReplicaEntry::device) == 0)
    world_.coverage.hit("operator.last_copy_dropped");
  for (const Site::Bay& bay : site_.bays()) plug(bay);
  reach("all drives are back, and an intact copy is lost that no command has named", seconds(60),
        [&]() -> Result<void> {
          if (world_.map.find_device(last) == nullptr) TRY(shell_.run("device salvage PATH"));
          TRY(copy.read_chunk());
          return read_all();
        });
  if (!check_.ok()) return;
  replace_missing_parts();
  // The pool has its tolerance again only when the rest of the corruption is found.
  for (const Site::Bay& bay : site_.bays()) shard_on(*bay.machine, *bay.drive).start_scrub();
  site_.pass(seconds(1));
  settle();
}

RunOutcome OperatorScenario::run() {
  for (const char* const name :
       {"device_add", "device_drain", "device_remove", "node_drain", "node_remove", "cluster_recover", "pool_set",
        "removal_refused", "loss_named", "loss_undone", "fragments_taken_back", "object_named", "advice_followed",
        "tolerance_when_healthy", "tolerance_when_degraded", "last_copy_dropped", "node_maintenance"})
    world_.coverage.expect(fmt::format("operator.{}", name));
  prepare();
  // Random steps seldom lead to a recovery that loses fragments.
  if (world_.input.seed % 64 == 0 && world_.machines.size() > 1) recover_without_majority();
  for (uint64_t left = 6 + rng_.below(14); left > 0 && check_.ok(); --left) {
    work();
    if (ledger_.has_excuses()) test_healthy();
    step();
  }
  if (check_.ok()) bring_back_all();
  if (check_.ok()) replace_missing_parts();
  reach("health does not name a lost object", seconds(90), [this] { return check_none_lost(); });
  settle();
  test_advice();
  if (check_.ok() && world_.input.seed % 4 < 2) test_latent_corruption();
  if (check_.ok()) test_tolerance();
  world_.kill_all();  // What runs on them refers to the ledger.
  return outcome_of(check_, site_, world_.sim, world_.coverage);
}

}  // namespace

RunOutcome run_operator_scenario(const RunInput& input) {
  OperatorScenario scenario(input);
  return scenario.run();
}

}  // namespace cairn::scenarios
