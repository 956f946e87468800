#include "scenarios/backups/backup_checks.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "backup/repository/errors.h"
#include "backup/repository/layout.h"
#include "block/edit_steps.h"
#include "file/catalog.h"

namespace cairn::scenarios {
namespace {

class BackupChecks {
 public:
  BackupChecks(BackupWorld& world, BackupWorkload& workload, BackupNode& node)
      : world_(world), cluster_(world.cluster), model_(world.model), workload_(workload), node_(node) {}

  Result<void> run() {
    TRY(check_earlier_jobs());
    TRY(const Job last, complete(new_backup()));
    world_.audit(Audit::all_backups);
    for (const backup::JobItem& item : last.items) {
      model_.expect_listed(item.backup);
      if (!cluster_.check.ok()) return {};
      newest_[item.name] = model_.listed().at(item.backup);
    }
    const backup::BackupInfo chosen = newest_.at(cluster_.any_of(last.items).name);
    const std::vector<backup::BackupInfo> chain = backups_of(chosen.chain);
    TRY(complete(workload_.plan_restore(cluster_.any_of(chain), false)));
    TRY(promote_standbys());
    TRY(check_restores());
    TRY(check_nothing_is_staged());
    const uint64_t ending = cluster_.rng.below(4);
    if (ending == 0) return damage_pack(chosen);
    if (ending == 1) return remove_all(chosen.chain);
    if (ending == 2) return fail_reads_of_object(chosen);
    return {};
  }

 private:
  using Audit = BackupModel::Audit;
  using Job = backup::Job;
  using Manager = backup::BackupManager;
  using State = backup::JobState;

  template <typename T, typename... Parameters, typename... Arguments>
  T call(Task<T> (Manager::*method)(Parameters...), Arguments... arguments) {
    return cluster_.sim.run(node_.machine.loop(), method, &node_.manager(), std::move(arguments)..., node_.context());
  }
  static backup::JobRequest request(decltype(backup::JobRequest::what) what) {
    return {.remote = BackupWorld::kRemote, .what = std::move(what)};
  }
  backup::JobRequest new_backup() const {
    return request(
        backup::BackupRequest{.selection = world_.plan.schedule.selection, .group = world_.plan.schedule.group});
  }

  std::vector<backup::BackupInfo> backups_of(const std::string& chain) const {
    std::vector<backup::BackupInfo> found;
    for (const auto& [id, info] : model_.listed()) {
      if (info.chain == chain) found.push_back(info);
    }
    return found;
  }

  Result<std::vector<Job>> wait_for_jobs() {
    const auto is_active = [](const Job& job) { return job.state == State::queued || job.state == State::running; };
    for (const Time end = cluster_.sim.now() + seconds(180);; cluster_.sim.run_for(milliseconds(100))) {
      TRY(auto jobs, call(&Manager::jobs));
      const auto active = std::ranges::find_if(jobs, is_active);
      if (active == jobs.end()) return jobs;
      if (cluster_.sim.now() >= end) return Error(Errc::timed_out, "a job does not end: " + active->progress.phase);
    }
  }

  Result<Job> run_to_end(backup::JobRequest wanted) {
    TRY(const Job started, call(&Manager::submit, std::move(wanted)));
    TRY(wait_for_jobs());
    return call(&Manager::job, started.id);
  }

  Result<Job> complete(backup::JobRequest wanted) {
    TRY(Job job, run_to_end(std::move(wanted)));
    if (job.state != State::done) return Error(Errc::condition_failed, "a job fails: " + job.error_message);
    return job;
  }

  Result<void> check_earlier_jobs() {
    TRY(const auto jobs, wait_for_jobs());
    world_.audit(Audit::new_backups);
    for (const Job& job : jobs) {
      // This discards its staged copy, and is refused if it has none.
      if (job.state == State::failed) (void)call(&Manager::cancel, job.id);
      if (!std::holds_alternative<backup::BackupRequest>(job.request.what)) continue;
      cluster_.check.that(job.error != Errc::corrupt, "a backup meets damage: {}", job.error_message);
      for (const backup::JobItem& item : job.items) {
        if (job.schedule.empty() && item.state == "done") model_.expect_listed(item.backup);
      }
    }
    TRY(wait_for_jobs());
    return {};
  }

  Result<void> promote_standbys() {
    TRY(const auto jobs, wait_for_jobs());
    for (const Job& job : jobs) {
      if (job.state != State::standby) continue;
      backup::BackupInfo& from = workload_.restores.at(std::get<backup::RestoreRequest>(job.request.what).target.name);
      from = newest_.at(from.source.name);
      TRY(call(&Manager::promote, job.id));
      TRY(wait_for_jobs());
      TRY(const Job promoted, call(&Manager::job, job.id));
      cluster_.check.that(promoted.state == State::done, "a promotion fails: {}", promoted.error_message);
      cluster_.coverage.hit("backups.promoted");
    }
    return {};
  }

  // A copy that clients can see is whole, however its job has ended.
  Result<void> check_restores() {
    TRY(const auto jobs, wait_for_jobs());
    std::set<std::string> done;
    for (const Job& job : jobs) {
      const auto* restore = std::get_if<backup::RestoreRequest>(&job.request.what);
      if (restore != nullptr && job.state == State::done) done.insert(restore->target.name);
    }
    for (const auto& [name, from] : workload_.restores) {
      const auto content = cluster_.sim.run(node_.machine.loop(), &BackupNode::read, &node_, from.source.kind, name);
      if (content.code() == Errc::not_found && !done.contains(name)) continue;
      if (!content) return content.error();
      model_.expect_content(from, *content, "the copy " + name);
      const bool is_volume = from.source.kind == backup::SourceKind::volume;
      cluster_.coverage.hit(is_volume ? "backups.volume_restored" : "backups.files_restored");
    }
    return {};
  }

  Result<void> check_nothing_is_staged() {
    for (const auto& [name, volume] : node_.volumes.manager().catalog().volumes) {
      cluster_.check.that(!block::is_staged(volume), "the staged volume {} is left", name);
    }
    file::Catalog catalog(node_.files(), file::Catalog::Staged::visible);
    TRY(const auto all, cluster_.sim.run(node_.machine.loop(), &file::Catalog::list, &catalog, node_.context(),
                                         file::Catalog::Selector()));
    for (const file::FileSystem& one : all) {
      cluster_.check.that(!file::is_staged_name(one.config.name), "the staged file system {} is left", one.config.name);
    }
    return {};
  }

  // A verification finds the damage, and the next backup does not inherit it.
  Result<void> damage_pack(const backup::BackupInfo& newest) {
    const std::vector<std::string> packs = world_.bucket().keys(backup::repo::packs_prefix(newest.chain));
    if (packs.empty()) return {};
    const std::string& pack = cluster_.any_of(packs);
    if (cluster_.rng.chance(1, 2)) {
      world_.bucket().lose(pack);
    } else {
      world_.bucket().corrupt(pack, cluster_.rng.below(UINT32_MAX));
    }
    model_.allow_damage(newest.chain);
    world_.audit(Audit::all_backups);
    TRY(const Job verified, run_to_end(request(backup::VerifyRequest{newest.id})));
    if (model_.is_unreadable(newest.id)) {
      cluster_.check.that(verified.error == Errc::corrupt, "a verification misses the damage of {}", pack);
      cluster_.coverage.hit("backups.damage_found");
    }
    TRY(back_up_after_damage());
    return {};
  }

  // The job may fail after its commit, because a damaged backup blocks pruning.
  Result<Job> back_up_after_damage() {
    TRY(Job next, run_to_end(new_backup()));
    world_.audit(Audit::new_backups);
    const auto is_listed = [this](const backup::JobItem& item) { return model_.listed().contains(item.backup); };
    cluster_.check.that(std::ranges::count_if(next.items, is_listed) == std::ssize(newest_),
                        "no backup succeeds after damage: {}", next.error_message);
    return next;
  }

  // A busy server answers reads of some objects with a 5xx, which must not pass for damage.
  Result<void> fail_reads_of_object(const backup::BackupInfo& newest) {
    using Remote = remote::FakeServer;
    const std::vector<std::string> keys = world_.bucket().keys(backup::repo::kChainsPrefix + newest.chain);
    const std::string& name = cluster_.any_of(keys);
    std::set<std::string> failing{name};
    if (name.contains("/packs/") && cluster_.rng.chance(1, 2)) failing.insert(backup::repo::kDescriptorName);
    // With corrupt metadata, requests for its lock and its deletion fail too.
    const bool fails_all = name.contains("/packs/") && cluster_.rng.chance(1, 2);
    world_.server.set_fault_hook([failing, fails_all, name](Remote::Operation operation, const std::string& key) {
      if (operation == Remote::Operation::list) return Remote::Fault::none;
      const bool refuses = operation == Remote::Operation::get ? failing.contains(key) : fails_all && key == name;
      return refuses ? Remote::Fault::refuse : Remote::Fault::none;
    });
    TRY(const Job verified, run_to_end(request(backup::VerifyRequest{newest.id})));
    cluster_.check.that(!backup::is_lost_object(verified.error),
                        "a verification takes the failures of {} for damage: {}", name, verified.error_message);
    world_.server.set_fault_hook({});
    TRY(complete(request(backup::VerifyRequest{newest.id})));
    world_.audit(Audit::all_backups);
    return {};
  }

  Result<void> remove_all(const std::string& chain) {
    world_.advance_calendar(48);  // ends all locks
    for (const backup::BackupInfo& info : backups_of(chain)) {
      model_.allow_removal(info.id);
      TRY(complete(request(backup::PruneRequest{.backup = info.id})));
    }
    world_.advance_calendar(1);
    TRY(complete(request(backup::PruneRequest())));
    const std::string prefix = backup::repo::packs_prefix(chain);
    for (const auto& [key, versions] : world_.bucket().objects) {
      cluster_.check.that(!key.starts_with(prefix), "{} is left, although its chain has no backup", key);
    }
    world_.audit(Audit::all_backups);
    cluster_.coverage.hit("backups.chain_emptied");
    return {};
  }

  BackupWorld& world_;
  ClusterWorld& cluster_;
  BackupModel& model_;
  BackupWorkload& workload_;
  BackupNode& node_;
  std::map<std::string, backup::BackupInfo> newest_;  // by the source's name
};

}  // namespace

Result<void> check_backups_at_rest(BackupWorld& world, BackupWorkload& workload) {
  if (world.manager() == nullptr) return Error(Errc::unavailable, "no node manages backups");
  return BackupChecks(world, workload, *world.manager()).run();
}

}  // namespace cairn::scenarios
