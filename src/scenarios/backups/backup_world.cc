#include "scenarios/backups/backup_world.h"

#include <fmt/format.h>

#include <utility>

#include "base/units.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {

BackupPlan BackupPlan::draw(const RunInput& input) {
  SeededRng rng(input.seed);
  BackupPlan plan;
  plan.schedule = {.name = "often",
                   .interval_seconds = 1 + rng.below(3),
                   .keep = {.last = static_cast<uint32_t>(1 + rng.below(3)), .hourly = 0, .daily = 0, .weekly = 0},
                   .remote = BackupWorld::kRemote};
  // Most seeds have one source, since each costs as much as a seed of its own.
  const uint64_t sources = rng.below(8);
  backup::Selection& selection = plan.schedule.selection;
  if (sources <= 4) selection.volumes.emplace_back("first");
  if (sources == 0) selection.volumes.emplace_back("second");
  if (sources >= 4) selection.file_systems.emplace_back("files");
  plan.schedule.group = sources == 0;

  plan.tuning = {.pack_bytes = rng.chance(1, 2) ? kKiB : kMiB,
                 .node_bytes = rng.chance(1, 2) ? 512 : 16 * kKiB,
                 .checkpoint_bytes = rng.chance(2, 3) ? kKiB : kGiB,
                 .prune_grace = seconds(rng.chance(1, 2) ? 0 : 2),
                 .tick = milliseconds(250),
                 .standby_poll = seconds(3),
                 .retry_timeout = seconds(rng.chance(1, 2) ? 3 : 15),
                 .prune_batch_packs = rng.chance(1, 3) ? 5U : 1000U};
  if (input.sabotage == Sabotage::prune_ignores_older_backups) {
    plan.tuning.planted_bug = backup::PlantedBug::prune_ignores_older_backups;
  }
  plan.groups = static_cast<uint32_t>(1 + rng.below(2));
  plan.versioning = rng.chance(1, 3);
  plan.object_lock = plan.versioning && rng.chance(1, 2);
  plan.second_cluster = rng.chance(1, 2);
  plan.latency = milliseconds(rng.chance(1, 2) ? 1 : 10);
  if (rng.chance(3, 4)) plan.fault_one_in = rng.chance(1, 2) ? 20 : 100;
  return plan;
}

std::string BackupPlan::to_string() const {
  return fmt::format(
      "{} volumes, {} file systems, every {} s, keep {}, grace {} ms, versioning {}, object lock {}, second cluster "
      "{}, "
      "a fault in {} requests",
      schedule.selection.volumes.size(), schedule.selection.file_systems.size(), schedule.interval_seconds,
      schedule.keep.last, tuning.prune_grace.ms(), versioning, object_lock, second_cluster, fault_one_in);
}

BackupWorld::BackupWorld(const RunInput& input)
    : plan(BackupPlan::draw(input)),
      volumes(input, {.groups = plan.groups,
                      .data_bytes = 64 * kMiB,
                      .checkpoint_interval = seconds(10),
                      .format = upgrade::kLatestFormat}),
      nodes_(volumes.size()) {
  server.create_bucket(kRemote);
  if (plan.versioning) bucket().versioning = remote::Versioning::enabled;
  if (plan.object_lock) bucket().enable_lock(1);
  cluster.file_worker = true;
  for (uint32_t number = 0; number < volumes.size(); ++number) {
    cluster.machines[number]->node().start_file_worker();
    nodes_[number] = std::make_unique<BackupNode>(*this, number);
  }
}

BackupWorld::~BackupWorld() { volumes.stop_all(ClusterMachine::End::kill); }

BackupNode* BackupWorld::node(uint32_t number) {
  return volumes.node(number) == nullptr || cluster.machines[number]->loop().frozen() ? nullptr : nodes_[number].get();
}

BackupNode* BackupWorld::manager() {
  for (uint32_t number = 0; number < volumes.size(); ++number) {
    if (node(number) != nullptr && node(number)->volumes.manages()) return node(number);
  }
  return nullptr;
}

void BackupWorld::repair() {
  volumes.heal();
  for (uint32_t number = 0; number < volumes.size(); ++number) {
    if (volumes.node(number) != nullptr) continue;
    volumes.start(number);
    nodes_[number] = std::make_unique<BackupNode>(*this, number);
  }
}

backup::Environment BackupWorld::environment(Loop& loop, backup::Executor& executor) {
  return {loop, calendar_, loop.rng(), executor, plan.tuning};
}

Task<Result<std::unique_ptr<backup::Repository>>> BackupWorld::open_repository(remote::FakeServer* at, bool create) {
  Loop& loop = cluster.gateway_loop();
  CO_TRY(auto client, remote::FakeFactory(*at, loop).open(remote::FakeServer::settings(kRemote)));
  const backup::Repository::Options options{.key = key(), .create = create};
  co_return co_await backup::Repository::open(environment(loop, executor_), std::move(client), options);
}

Task<Result<void>> BackupWorld::audit_copy(BackupModel::Audit which) {
  remote::FakeServer copy(cluster.sim);
  copy.create_bucket(kRemote) = bucket();
  CO_TRY(const auto repository, co_await open_repository(&copy, false));
  co_return co_await model.audit(repository.get(), which);
}

void BackupWorld::audit(BackupModel::Audit which) {
  const Result<void> audited = cluster.sim.run(cluster.gateway_loop(), &BackupWorld::audit_copy, this, which);
  if (!audited) cluster.check.fail("the backups cannot be listed: {}", audited.error().to_string());
}

void BackupWorld::advance_calendar(int64_t hours) {
  calendar_.skipped_ns += seconds(hours * 3600).ns;
  server.options().epoch_unix_s += hours * 3600;
}

std::string BackupWorld::new_name(std::string_view prefix) { return fmt::format("{}-{}", prefix, ++names_); }

Duration BackupWorld::up_to(Duration limit) {
  return nanoseconds(static_cast<int64_t>(cluster.rng.below(static_cast<uint64_t>(limit.ns))));
}

}  // namespace cairn::scenarios
