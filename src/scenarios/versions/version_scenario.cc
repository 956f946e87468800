#include "scenarios/versions/version_scenario.h"

#include <algorithm>
#include <array>
#include <utility>

#include "kv/prefix_store.h"
#include "object/keys.h"
#include "scenarios/cluster/cluster_troubles.h"
#include "scenarios/runner/run_outcome.h"
#include "scenarios/versions/version_workload.h"

namespace cairn::scenarios {
namespace {

ClusterWorld::Shape draw_version_shape(const RunInput& input) {
  SeededRng rng(input.seed);
  return {.machines = static_cast<uint32_t>(rng.chance(2, 3) ? 3 : 4 + rng.below(2)),
          .groups = static_cast<uint32_t>(1 + rng.below(2)),
          .replicas = 3,
          .data_bytes = uint64_t{8} << 20,
          .checkpoint_interval = rng.chance(1, 3) ? milliseconds(300) : seconds(30),
          .format = draw_format(input),
          .machine = MachineShape::draw(input)};
}

class VersionScenario {
 public:
  explicit VersionScenario(const RunInput& input)
      : world_(input, draw_version_shape(input)), workload_(world_), troubles_(world_, nullptr, false) {}
  RunOutcome run();

 private:
  using Access = VersionWorkload::Access;
  using Entry = VersionModel::Entry;
  // An error says what isn't so yet.
  using Goal = Task<Result<void>> (VersionScenario::*)(Access access);

  void work_for(Duration time);
  void storm();
  void calm();
  Access any_access();
  // Tries again and again, because the bucket's worker goes on meanwhile.
  void reach(Goal goal, std::string_view what);

  Task<Result<void>> usage_matches(Access access) { return workload_.usage_matches(std::move(access)); }
  Task<Result<void>> events_have_arrived(Access access);
  Task<Result<void>> rules_have_removed_all(Access access);
  Task<Result<void>> delete_everything(Access access);
  Task<Result<void>> nothing_is_left(Access access);

  ClusterWorld world_;
  VersionWorkload workload_;
  ClusterTroubles troubles_;
};

void VersionScenario::work_for(Duration time) {
  for (const Time end = world_.sim.now() + time; world_.sim.now() < end && world_.check.ok();) {
    workload_.fire(1 + world_.rng.below(4));
    world_.sim.run_for(microseconds(static_cast<int64_t>(world_.rng.below(world_.rng.chance(1, 2) ? 2'000 : 150'000))));
    troubles_.control(false);
  }
}

void VersionScenario::storm() {
  Rng& rng = world_.rng;
  // Less than seven days in all, after which events would be dropped.
  uint32_t jumps_left = 3;
  for (uint64_t left = 2 + rng.below(4); left > 0 && world_.check.ok(); --left) {
    if (jumps_left > 0 && rng.chance(1, 2)) {
      --jumps_left;
      world_.advance_calendar(VersionModel::kDay * 2);
      // To the moment when the workers begin their next pass, so that requests and the fault meet it.
      const Duration interval = world_.bucket_worker.value_or(object::BucketWorker::Options()).lifecycle_interval;
      world_.sim.run_for(nanoseconds(interval.ns - world_.sim.now().ns % interval.ns));
    }
    workload_.fire(4 + rng.below(8));
    world_.sim.run_for(microseconds(static_cast<int64_t>(rng.below(2000))));
    troubles_.strike();
    work_for(milliseconds(static_cast<int64_t>(rng.below(rng.chance(1, 2) ? 300 : 2500))));
    if (rng.chance(1, 3)) continue;
    troubles_.repair();
    work_for(milliseconds(static_cast<int64_t>(rng.below(1000))));
  }
}

VersionWorkload::Access VersionScenario::any_access() {
  return {.machine = world_.machines[world_.rng.below(world_.machines.size())].get(),
          .context = {.deadline = world_.sim.now() + seconds(20)}};
}

void VersionScenario::reach(Goal goal, std::string_view what) {
  for (const Time end = world_.sim.now() + seconds(150); world_.check.ok(); world_.sim.run_for(milliseconds(500))) {
    const Access access = any_access();
    const Result<void> reached = world_.sim.run(access.machine->loop(), goal, this, access);
    if (reached) return;
    world_.check.that(world_.sim.now() < end, "nothing is broken, and {}: {}", what, reached.error().to_string());
  }
}

Task<Result<void>> VersionScenario::events_have_arrived(Access /*access*/) {
  const std::optional<std::string> missing = workload_.model().missing_event();
  co_return missing ? Error(Errc::not_found, *missing) : Result<void>();
}

// Lifts the legal holds and lets days pass.
Task<Result<void>> VersionScenario::rules_have_removed_all(Access access) {
  size_t left = 0;
  for (const char* const key : VersionWorkload::kKeys) {
    access.key = key;
    CO_TRY(const auto listed, co_await workload_.list(access));
    if (access.key.starts_with(VersionModel::kExpiringPrefix)) left += listed.size();
    for (const object::ObjectInfo& version : listed) {
      if (version.attributes.legal_hold != true) continue;
      Entry& held = *std::ranges::find(workload_.model().entries(key), std::stoull(version.etag), &Entry::number);
      if (const Errc result = co_await workload_.set_legal_hold(access, &held, false); result != Errc::ok)
        co_return result;
    }
  }
  CO_TRY(const auto open, co_await access.store().list_uploads(VersionWorkload::kBucket, {}, access.context));
  world_.advance_calendar(VersionModel::kDay * 9);
  if (left == 0 && open.uploads.empty()) co_return Result<void>{};
  co_return Error(Errc::condition_failed, fmt::format("{} versions and {} uploads", left, open.uploads.size()));
}

Task<Result<void>> VersionScenario::delete_everything(Access access) {
  object::ObjectStore& store = access.store();
  CO_TRY(const auto page, co_await store.list_versions(VersionWorkload::kBucket, {}, access.context));
  for (const object::ObjectInfo& version : page.objects) {
    CO_TRY(co_await store.remove(VersionWorkload::kBucket, {version.key, version.version}, {}, access.context));
  }
  CO_TRY(const object::Usage counted, co_await store.usage(VersionWorkload::kBucket, access.context));
  if (counted != object::Usage()) co_return Error(Errc::condition_failed, "the empty bucket has a usage");
  co_return co_await store.remove_bucket(VersionWorkload::kBucket, access.context);
}

Task<Result<void>> VersionScenario::nothing_is_left(Access access) {
  constexpr std::array<std::string_view, 12> kSpaces = {"q/", "b/", "c/", "d/", "h/", "i/",
                                                        "n/", "o/", "p/", "t/", "u/", object::keys::kVersions};
  client::Client& client = access.machine->client();
  for (const engine::GroupId group : client.all_groups()) {
    for (const std::string_view space : kSpaces) {
      kv::ScanOptions options{.begin = std::string(space), .end = kv::prefix_end(space), .max_items = 1};
      CO_TRY(const auto page,
             co_await client.kv_scan(group, std::move(options), {.deadline = access.context.deadline}));
      if (!page.items.empty()) co_return Error(Errc::condition_failed, fmt::format("a record in {}", space));
    }
  }
  // Data of a commit with an unknown outcome stays for as long as its node runs.
  CO_TRY(const object::OrphanReport report, co_await access.machine->node().janitor().check_orphans(access.context));
  if (report.chunks == report.in_flight) co_return Result<void>{};
  co_return Error(Errc::condition_failed, fmt::format("{} chunks, {} of them orphans", report.chunks, report.orphans));
}

void VersionScenario::calm() {
  troubles_.repair();
  workload_.repair_webhook();
  const auto is_whole = [this] {
    troubles_.control(true);
    return workload_.is_idle() && troubles_.is_settled() && world_.replicas_are_level();
  };
  if (!world_.wait_until(is_whole, seconds(60)))
    return world_.check.fail("nothing is broken, and the cluster doesn't come to rest:{}", world_.describe());
  reach(&VersionScenario::usage_matches, "the usage differs from the listings");
  workload_.model().check_markers();
  reach(&VersionScenario::events_have_arrived, "an event doesn't arrive");
  reach(&VersionScenario::rules_have_removed_all, "lifecycle rules leave something");
  reach(&VersionScenario::usage_matches, "the usage differs from the listings after the lifecycle rules");
  reach(&VersionScenario::delete_everything, "the bucket can't be removed");
  // The delete queue's grace takes as long as all the rest.
  if (world_.input.seed % 4 == 0) reach(&VersionScenario::nothing_is_left, "the removed bucket leaves something");
}

RunOutcome VersionScenario::run() {
  for (const char* const name : {"versions.marker", "versions.null_version", "versions.suspended", "versions.removed",
                                 "versions.protected", "versions.expired", "versions.hidden_by_rule",
                                 "versions.outcome_unknown", "versions.webhook_failed", "versions.index_split"}) {
    world_.coverage.expect(name);
  }
  if (world_.rng.chance(1, 3)) world_.net.set_faults({.delay_max = milliseconds(2)});
  world_.bucket_worker = {.lifecycle_interval = milliseconds(400), .caller = &workload_};
  if (world_.input.seed % 8 < 4) world_.bucket_worker->index_limits.versions = 2 + world_.rng.below(12);
  world_.shape.machine.count_in(world_.coverage);
  troubles_.prepare();
  world_.start();
  if (world_.check.that(world_.wait_for_leaders(seconds(10)), "a new group has no leader")) {
    const Access access = any_access();
    const auto made = world_.sim.run(access.machine->loop(), &VersionWorkload::make_bucket, &workload_, access);
    world_.check.that(made.has_value(), "the bucket can't be made: {}", errc_name(made.code()));
  }
  work_for(milliseconds(500));
  storm();
  if (world_.check.ok()) calm();
  world_.kill_all();  // Their users and workers refer to the workload.
  return outcome_of(world_.check, troubles_, world_.sim, world_.coverage);
}

}  // namespace

RunOutcome run_version_scenario(const RunInput& input) {
  VersionScenario scenario(input);
  return scenario.run();
}

}  // namespace cairn::scenarios
