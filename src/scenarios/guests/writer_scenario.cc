#include "scenarios/guests/writer_scenario.h"

#include <fmt/format.h>

#include "scenarios/guests/sim_hypervisor.h"
#include "scenarios/guests/single_volume_node.h"
#include "scenarios/runner/run_outcome.h"
#include "scenarios/volumes/volume_node.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

constexpr uint32_t kHypervisors = 3;

struct WriterPlan {
  uint32_t machines = 1;

  std::string to_string() const { return fmt::format("{} machines", machines); }
};

class WriterScenario {
 public:
  explicit WriterScenario(const RunInput& input)
      : plan_{.machines = SeededRng(input.seed).chance(1, 2) ? 1U : 3U},
        world_(
            input,
            {.machines = plan_.machines, .replicas = plan_.machines == 1 ? 0U : 3U, .format = upgrade::kLatestFormat}),
        members_(plan_.machines) {}
  RunOutcome run();

 private:
  Duration up_to(uint64_t ms) { return milliseconds(static_cast<int64_t>(rng_.below(ms))); }
  uint32_t any_hypervisor() { return static_cast<uint32_t>(rng_.below(kHypervisors)); }
  void start_nodes();
  void stop_node(ClusterMachine& machine, ClusterMachine::End how);
  Result<Id128> create_volume();
  void disturb_nodes();
  void disturb_anything();
  SimGuest& start_only_guest();
  void disturb_owner(const SimGuest& owner);
  void expect_progress(const SimGuest& guest);
  SimGuest& copy_guest(const SimGuest& source, uint32_t hypervisor);
  // Returns the copy, which runs. The source is stopped.
  SimGuest& migrate(SimGuest& source);
  // Returns the guest that goes on.
  SimGuest& disturb_handover(SimGuest& source, SimGuest& copy);
  // The copy has no rings, and so looks like a new guest.
  SimGuest& migrate_without_driver(SimGuest& owner);
  void run_migrations();

  const WriterPlan plan_;
  ClusterWorld world_;
  Simulator& sim_ = world_.sim;
  Rng& rng_ = world_.rng;
  std::optional<SingleVolumeNode> single_;
  std::vector<std::optional<VolumeNode>> members_;
  std::deque<SimGuest> guests_;
  RegisterHistory history_;
  std::deque<SimHypervisor> hypervisors_;
};

void WriterScenario::start_nodes() {
  for (const auto& machine : world_.machines) {
    world_.net.set_unplugged(machine->address(), false);
    if (machine->running()) continue;
    machine->start();
    if (plan_.machines == 1) {
      single_.emplace(world_, *machine);
    } else {
      members_[machine->number()].emplace(world_, *machine);
    }
  }
}

void WriterScenario::stop_node(ClusterMachine& machine, ClusterMachine::End how) {
  std::optional<VolumeNode>& member = members_[machine.number()];
  machine.begin_stop(how);
  if (single_) sim_.run(machine.loop(), &SingleVolumeNode::close, &*single_);
  if (member) sim_.run(machine.loop(), &VolumeNode::close, &*member, how);
  machine.finish_stop();
  single_.reset();
  member.reset();
}

Result<Id128> WriterScenario::create_volume() {
  SimLoop& loop = world_.machines.front()->loop();
  if (single_) {
    TRY(sim_.run(loop, &block::VolumeManager::create, &single_->manager(),
                 block::VolumeManager::NewVolume{.name = "v", .bytes = engine::kChunkBytes}, client::CallContext{}));
    return single_->manager().catalog().volumes.at("v").id;
  }
  VolumeNode& first = *members_.front();
  if (!world_.wait_until([&] { return first.serves(); }, seconds(30))) return Error(Errc::unavailable);
  TRY(sim_.run(loop, &VolumeNode::admin, &first, world_.rng.chance(1, 2) ? "create v" : "create v 1"));
  return first.volume("v")->info().id;
}

void WriterScenario::disturb_nodes() {
  using enum ClusterMachine::End;
  const Duration length = up_to(rng_.chance(1, 2) ? 2000 : 16000);
  const uint64_t fault = rng_.below(5);
  for (const auto& machine : world_.machines) {
    if (rng_.chance(1, 4)) continue;
    if (fault < 3) stop_node(*machine, std::array{stop, kill, power_loss}.at(fault));
    if (fault == 3) machine->loop().freeze(length);
    if (fault == 4) world_.net.set_unplugged(machine->address(), true);
  }
  sim_.run_for(length);
  start_nodes();
}

void WriterScenario::disturb_anything() {
  SimHypervisor& hypervisor = hypervisors_[any_hypervisor()];
  switch (rng_.below(8)) {
    case 0:
      return disturb_nodes();
    case 1:
      return hypervisor.freeze(up_to(30000));
    case 2:
      return hypervisor.set_unplugged(rng_.chance(1, 2));
    case 3:
      guests_[rng_.below(guests_.size())].hangs_until = sim_.now() + up_to(20000);
      return;
    case 4:
      return guests_.push_back({.hypervisor = any_hypervisor()});
    case 5:
      hypervisor.lose_lock_file();
      [[fallthrough]];
    default:
      return hypervisor.end_daemon(rng_.chance(1, 2), sim_.now() + up_to(rng_.chance(1, 2) ? 1000 : 20000));
  }
}

// As an operator would. Then the other daemons and the earlier guests come back.
SimGuest& WriterScenario::start_only_guest() {
  for (SimGuest& guest : guests_) guest.hangs_until = Time::never();
  SimGuest& owner = guests_.emplace_back(SimGuest{.hypervisor = any_hypervisor()});
  for (SimHypervisor& hypervisor : hypervisors_) {
    hypervisor.end_daemon(true, Time::never());
    hypervisor.freeze({});
    hypervisor.set_unplugged(false);
  }
  hypervisors_[owner.hypervisor].end_daemon(true, sim_.now());
  expect_progress(owner);
  for (SimGuest& guest : guests_) {
    if (guest.ticket) guest.hangs_until = {};
  }
  for (uint32_t other = 0; other < kHypervisors; ++other) {
    if (other != owner.hypervisor) hypervisors_[other].end_daemon(true, sim_.now() + up_to(1000));
  }
  return owner;
}

void WriterScenario::disturb_owner(const SimGuest& owner) {
  SimHypervisor& hypervisor = hypervisors_[owner.hypervisor];
  sim_.run_for(up_to(3000));
  const uint64_t fault = rng_.below(4);
  if (fault < 2) disturb_nodes();
  if (fault == 2) hypervisor.end_daemon(rng_.chance(1, 2), sim_.now() + up_to(5000));
  if (fault == 3) hypervisor.freeze(up_to(6000));
  expect_progress(owner);
  world_.coverage.hit(single_ ? "writers.owner_kept_by_node" : "writers.owner_kept_by_cluster");
}

void WriterScenario::expect_progress(const SimGuest& guest) {
  const uint64_t enough = guest.successes + 4;
  const bool ended = world_.wait_until([&] { return guest.successes >= enough || guest.errors > 0; }, seconds(90));
  world_.check.that(ended && guest.errors == 0, "the running guest has lost its disk, with {} errors", guest.errors);
}

SimGuest& WriterScenario::copy_guest(const SimGuest& source, uint32_t hypervisor) {
  return guests_.emplace_back(SimGuest{.hypervisor = hypervisor,
                                       .ticket = block::GuestTicket::migrated(source.digest),
                                       .digest = source.digest,
                                       .first_success = source.first_success,
                                       .replaced = source.replaced});
}

SimGuest& WriterScenario::migrate(SimGuest& source) {
  const auto to = static_cast<uint32_t>((source.hypervisor + 1 + rng_.below(kHypervisors - 1)) % kHypervisors);
  for (SimGuest& guest : guests_) {
    if (&guest != &source && (guest.hypervisor == to || guest.hypervisor == source.hypervisor))
      guest.hangs_until = Time::never();
  }
  if (!hypervisors_[to].set_incoming(true)) hypervisors_[to].end_daemon(true, sim_.now());
  source.state = SimGuest::State::stopping;
  const auto has_stopped = [&] { return source.state == SimGuest::State::stopped; };
  world_.check.that(world_.wait_until(has_stopped, seconds(90)), "the guest's queues don't stop");
  return copy_guest(source, to);
}

SimGuest& WriterScenario::disturb_handover(SimGuest& source, SimGuest& copy) {
  sim_.run_for(up_to(800));
  const uint64_t fault = rng_.below(6);
  SimHypervisor& destination = hypervisors_[copy.hypervisor];
  if (fault == 0 && copy.ticket->is_provisional()) {
    copy.hangs_until = Time::never();
    destination.end_daemon(true, sim_.now() + up_to(20000));
    if (rng_.chance(1, 2)) hypervisors_[source.hypervisor].end_daemon(true, sim_.now() + up_to(3000));
    source.state = SimGuest::State::running;
    world_.coverage.hit("writers.migration_failed");
    return source;
  }
  if (fault == 1) hypervisors_[source.hypervisor].end_daemon(true, sim_.now() + up_to(3000));
  if (fault == 2) source.state = SimGuest::State::running;
  if (fault == 3) destination.end_daemon(rng_.chance(1, 2), sim_.now() + up_to(3000));
  if (fault == 4) disturb_nodes();
  if (fault == 5) hypervisors_[any_hypervisor()].freeze(up_to(5000));
  const auto is_decided = [&] { return copy.successes > 0 || copy.errors > 0 || copy.replaced; };
  world_.check.that(world_.wait_until(is_decided, seconds(150)), "a handover doesn't end");
  source.state = SimGuest::State::running;
  if (copy.successes > 0) return copy;
  // A killed daemon may not have stored its offer.
  world_.check.that(fault == 1 || fault == 2, "a migrated guest is refused after fault {}", fault);
  return source;
}

SimGuest& WriterScenario::migrate_without_driver(SimGuest& owner) {
  const bool boots = rng_.chance(1, 2);
  SimGuest& source = boots ? guests_.emplace_back(SimGuest{.hypervisor = owner.hypervisor}) : owner;
  for (SimGuest& guest : guests_) {
    if (&guest != &source) guest.hangs_until = Time::never();
  }
  source.state = boots ? SimGuest::State::booting : SimGuest::State::stopping;
  const auto is_ready = [&] { return source.ticket && source.state != SimGuest::State::stopping; };
  world_.check.that(world_.wait_until(is_ready, seconds(90)), "the guest's disk isn't reset");
  const uint32_t to = (source.hypervisor + 1) % kHypervisors;
  if (!hypervisors_[to].set_incoming(true)) hypervisors_[to].end_daemon(true, sim_.now());
  SimGuest& copy = guests_.emplace_back(SimGuest{.hypervisor = to});
  const auto has_connected = [&] { return copy.ticket.has_value(); };
  world_.check.that(world_.wait_until(has_connected, seconds(90)), "the destination doesn't connect");
  sim_.run_for(up_to(6000));
  world_.check.that(copy.successes == 0, "a new guest takes the volume of a connected one");
  source.hangs_until = Time::never();
  expect_progress(copy);
  world_.coverage.hit("writers.migrated_without_driver");
  return copy;
}

void WriterScenario::run_migrations() {
  Check& check = world_.check;
  SimGuest* owner = &migrate(start_only_guest());
  check.that(world_.wait_until([&] { return owner->successes > 0; }, block::Takeovers::kRejoinTime),
             "a handover without faults takes as long as a takeover");
  for (int i = 0; i < 3 && check.ok(); ++i) {
    if (rng_.chance(1, 4)) {
      // It migrates before its first request. Its offer counts as a use of the volume.
      owner = &guests_.emplace_back(SimGuest{.hypervisor = owner->hypervisor, .first_success = sim_.now()});
      world_.coverage.hit("writers.idle_guest_migrated");
    }
    owner = &disturb_handover(*owner, migrate(*owner));
    expect_progress(*owner);
    world_.coverage.hit("writers.migration_disturbed");
  }
  if (check.ok()) owner = &migrate_without_driver(*owner);
  // Earlier guests come back, and those that were stopped stay so.
  for (SimGuest& guest : guests_) {
    if (guest.ticket && rng_.chance(1, 2)) guest.hangs_until = {};
  }
  for (int i = 0; i < 6 && check.ok(); ++i) {
    SimGuest& guest = rng_.chance(1, 2) ? *owner : guests_[guests_.size() - 1 - rng_.below(3)];
    guest.state = guest.state == SimGuest::State::running ? SimGuest::State::stopping : SimGuest::State::running;
    sim_.run_for(up_to(1500));
    copy_guest(guest, any_hypervisor());
    if (rng_.chance(1, 4)) {
      // Its QEMU exits, and a new guest competes with the saved copy.
      guest.hangs_until = Time::never();
      guests_.push_back({.hypervisor = any_hypervisor()});
    }
    sim_.run_for(up_to(800));
    if (rng_.chance(1, 2)) disturb_anything();
  }
}

RunOutcome WriterScenario::run() {
  Check& check = world_.check;
  for (const auto* name : {"writers.guest_refused", "writers.owner_kept_by_node", "writers.owner_kept_by_cluster",
                           "writers.migration_failed", "writers.migration_disturbed", "writers.idle_guest_migrated",
                           "writers.migrated_without_driver"})
    world_.coverage.expect(name);
  start_nodes();
  const Result<Id128> volume = create_volume();
  check.that(volume.has_value(), "the volume can't be created");
  for (uint32_t i = 0; i < kHypervisors && volume; ++i)
    hypervisors_.emplace_back(world_, i, *volume, guests_, history_);
  for (int round = 0; round < 2 && check.ok(); ++round) {
    const SimGuest& owner = start_only_guest();
    for (int i = 0; i < 2 && check.ok(); ++i) disturb_owner(owner);
    guests_.push_back({.hypervisor = any_hypervisor()});
    for (int i = 0; i < 12 && check.ok(); ++i) {
      disturb_anything();
      sim_.run_for(up_to(6000));
    }
  }
  if (check.ok()) run_migrations();
  for (SimHypervisor& hypervisor : hypervisors_) hypervisor.stop();
  if (const auto violation = history_.violation()) check.fail("not linearizable:{}", *violation);
  for (const auto& machine : world_.machines) stop_node(*machine, ClusterMachine::End::kill);
  return outcome_of(check, plan_, sim_, world_.coverage);
}

}  // namespace

RunOutcome run_writer_scenario(const RunInput& input) { return WriterScenario(input).run(); }

}  // namespace cairn::scenarios
