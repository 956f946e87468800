#include "scenarios/backups/backup_scenario.h"

#include <fmt/format.h>

#include <array>
#include <optional>

#include "scenarios/backups/backup_checks.h"
#include "scenarios/backups/second_cluster.h"
#include "scenarios/runner/run_outcome.h"

namespace cairn::scenarios {
namespace {

class BackupScenario {
 public:
  explicit BackupScenario(const RunInput& input) : world_(input) {}
  RunOutcome run();

 private:
  using Remote = remote::FakeServer;

  Result<void> run_phases();
  Remote::Fault on_request(Remote::Operation operation, const std::string& key);
  void proceed();
  void work_for(Duration time);
  void work_until_a_job_runs();
  void strike_node(Duration length);
  void strike_remote();
  void repair();
  void storm();
  Result<void> calm();

  BackupWorld world_;
  ClusterWorld& cluster_ = world_.cluster;
  Simulator& sim_ = cluster_.sim;
  Rng& rng_ = cluster_.rng;
  BackupWorkload workload_{world_};
  std::optional<SecondCluster> second_;
  uint64_t requests_ = 0;
  bool has_new_manifest_ = false;
};

remote::FakeServer::Fault BackupScenario::on_request(Remote::Operation operation, const std::string& key) {
  using Fault = Remote::Fault;
  constexpr std::array kFaults{Fault::refuse, Fault::lose_response, Fault::land_late, Fault::repeat,
                               Fault::repeat_late};
  ++requests_;
  const bool puts = operation == Remote::Operation::put;
  const bool removes = operation == Remote::Operation::remove;
  has_new_manifest_ |= puts && key.contains("/backups/") && !key.ends_with(".removed");
  if (removes && key.contains("/packs/")) cluster_.coverage.hit("backups.pack_pruned");
  // Most requests are reads. At the same rate, few jobs would get as far as pruning.
  const uint32_t one_in = world_.plan.fault_one_in * (puts || removes ? 1 : 8);
  if (one_in == 0 || !rng_.chance(1, one_in)) return Fault::none;
  cluster_.coverage.hit("backups.request_failed");
  return cluster_.any_of(kFaults);
}

void BackupScenario::proceed() {
  if (std::exchange(has_new_manifest_, false)) world_.audit(BackupModel::Audit::new_backups);
  workload_.proceed();
  if (second_ && rng_.chance(1, 6)) second_->start_backup();
}

void BackupScenario::work_for(Duration time) {
  for (const Time end = sim_.now() + time; sim_.now() < end && cluster_.check.ok();) {
    proceed();
    sim_.run_for(world_.up_to(milliseconds(500)));
  }
}

// Jobs are short, so a fault at a random time would seldom meet one. This stops at any request of an upload or a
// restore, or of the commit and the pruning after it.
void BackupScenario::work_until_a_job_runs() {
  const auto has_begun = [this, before = world_.transfers] { return world_.transfers != before; };
  for (int i = 0; i < 16 && !has_begun(); ++i) {
    proceed();
    sim_.run_until(has_begun, milliseconds(250));
  }
  const uint64_t last = requests_ + rng_.below(rng_.chance(1, 2) ? 12 : 60);
  sim_.run_until([&] { return requests_ >= last; }, milliseconds(600));
  sim_.run_for(world_.up_to(world_.plan.latency * 2));
}

void BackupScenario::strike_node(Duration length) {
  using Ending = ClusterMachine::End;
  VolumeWorld& volumes = world_.volumes;
  BackupNode* const node =
      rng_.chance(3, 4) ? world_.manager() : world_.node(static_cast<uint32_t>(rng_.below(volumes.size())));
  if (node == nullptr) return;
  const uint32_t victim = node->machine.number();
  switch (rng_.below(8)) {
    case 0:
    case 1:
      return node->machine.loop().freeze(length);
    case 2:
      return cluster_.isolate(node->machine);  // it still reaches the remote
    case 3:
      // Its last requests to the other nodes arrive after its death.
      volumes.hold_up(victim, length);
      sim_.run_for(milliseconds(50));
      return volumes.stop(victim, Ending::kill);
    case 4:
      return volumes.stop(victim, Ending::kill);
    case 5:
      return volumes.stop(victim, Ending::power_loss);
    case 6:
      if (rng_.chance(1, 2)) cluster_.isolate(node->machine);
      return volumes.stop(victim, Ending::stop);
    default:
      volumes.stop_all(Ending::power_loss);
      return world_.repair();
  }
}

void BackupScenario::strike_remote() {
  const uint64_t dice = rng_.below(3);
  if (dice == 0) world_.server.options().reachable = false;
  if (dice == 1) world_.server.options().latency_max = seconds(1);
  if (dice == 2) world_.bucket().capacity_bytes = world_.bucket().used_bytes() + rng_.below(2000);
}

void BackupScenario::repair() {
  world_.repair();
  world_.server.options().reachable = true;
  world_.server.options().latency_max = world_.plan.latency;
  world_.bucket().capacity_bytes = UINT64_MAX;
}

void BackupScenario::storm() {
  world_.server.options() = {
      .latency_max = world_.plan.latency, .late_max = seconds(10), .short_pages = rng_.chance(1, 4)};
  world_.server.set_fault_hook([this](auto operation, const std::string& key) { return on_request(operation, key); });
  if (world_.plan.second_cluster) second_.emplace(world_);
  work_for(world_.up_to(seconds(3)));
  for (uint64_t left = 1 + rng_.below(3); left > 0 && cluster_.check.ok(); --left) {
    if (world_.plan.object_lock) world_.advance_calendar(static_cast<int64_t>(rng_.below(40)));
    work_until_a_job_runs();
    const Duration length = world_.up_to(seconds(rng_.chance(1, 3) ? 2 : 10));
    if (rng_.chance(1, 4)) {
      strike_remote();
    } else {
      strike_node(length);
    }
    work_for(length);
    if (rng_.chance(3, 4)) repair();
    work_for(world_.up_to(seconds(2)));
    world_.audit(BackupModel::Audit::all_backups);
  }
}

Result<void> BackupScenario::calm() {
  repair();
  world_.server.set_fault_hook({});
  world_.server.options().latency_max = microseconds(200);
  const auto remove_schedule = [this] {
    BackupNode* const node = world_.manager();
    if (node == nullptr) return false;
    const auto removed = sim_.run(node->machine.loop(), &backup::BackupManager::remove_schedule, &node->manager(),
                                  world_.plan.schedule.name, node->context());
    return removed || removed.code() == Errc::not_found;
  };
  if (!cluster_.wait_until(remove_schedule, seconds(60))) return Error(Errc::timed_out, "no node manages backups");
  if (!cluster_.wait_until([this] { return workload_.is_idle(); }, seconds(120))) {
    return Error(Errc::timed_out, "a request gets no result");
  }
  // The last victim may yet find its session revoked.
  sim_.run_for(seconds(6));
  second_.reset();
  world_.server.land_late_requests();
  if (!world_.volumes.wait_until_served(seconds(30))) return Error(Errc::timed_out, "volumes are not served");
  return {};
}

Result<void> BackupScenario::run_phases() {
  TRY(sim_.run(cluster_.gateway_loop(), &BackupWorld::open_repository, &world_, &world_.server, true));
  if (!world_.volumes.wait_until_served(seconds(30))) return Error(Errc::timed_out, "volumes are not served");
  TRY(sim_.run(world_.manager()->machine.loop(), &BackupWorkload::set_up, &workload_, world_.manager()));
  storm();
  TRY(calm());
  return check_backups_at_rest(world_, workload_);
}

RunOutcome BackupScenario::run() {
  for (const auto* name : {"compared",
                           "incremental",
                           "resumed",
                           "expired",
                           "pack_pruned",
                           "request_failed",
                           "cancelled",
                           "deposed_in_backup",
                           "deposed_in_restore",
                           "writer_fenced",
                           "records_rolled_back",
                           "second_cluster_pruned",
                           "volume_rolled_back",
                           "volume_resized",
                           "file_written",
                           "volume_restored",
                           "files_restored",
                           "promoted",
                           "damage_found",
                           "chain_emptied"}) {
    cluster_.coverage.expect(fmt::format("backups.{}", name));
  }
  if (const auto ran = run_phases(); !ran) cluster_.check.fail("nothing is broken, yet: {}", ran.error().to_string());
  second_.reset();
  world_.volumes.stop_all(ClusterMachine::End::kill);  // ends the workload's requests
  return outcome_of(cluster_.check, world_.plan, sim_, cluster_.coverage);
}

}  // namespace

RunOutcome run_backup_scenario(const RunInput& input) {
  BackupScenario scenario(input);
  return scenario.run();
}

}  // namespace cairn::scenarios
