#include "backup/jobs/manager_term.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "backup/jobs/damage.h"
#include "backup/jobs/missing_backups.h"
#include "backup/jobs/source_chain.h"
#include "reactor/backoff.h"

namespace cairn::backup {
namespace {

// A remote that can be read may still refuse every backup.
Task<Result<void>> check_remote_write(ManagerState& state, remote::Remote remote, CancelToken cancel) {
  CO_TRY(const auto repository, co_await open_remote_repository(state.context, std::move(remote), {.cancel = cancel}));
  co_return co_await repository->check_write();
}

}  // namespace

Task<void> ManagerTerm::run() {
  queue.resume();
  while (state.still_leads()) {
    scheduler.tick();
    if (!refreshing_ && (state.protection_changed || state.loop.now() >= next_refresh_)) {
      scope.spawn(&ManagerTerm::watch, this);
    }
    (void)co_await state.loop.sleep(state.tuning.tick, state.store.token());
  }
  // Calls first, because they can start jobs.
  (void)co_await poll_until(state.loop, {milliseconds(1)}, Time::never(), {},
                            [this] { return !changes_.in_use("") && !reads_.in_use(""); });
  co_await scope.close();
}

Task<Result<NamedLocks::Guard>> ManagerTerm::enter(bool changes) {
  auto guard = co_await (changes ? changes_ : reads_).take("", state.store.token());
  if (!guard || state.store.ended()) co_return FencedStore::not_leading();
  co_return guard;
}

Task<void> ManagerTerm::watch() {
  refreshing_ = true;
  state.protection_changed = false;
  (void)co_await refresh();  // after an error the last survey stays
  next_refresh_ = state.loop.now() + state.tuning.tick * 10;
  refreshing_ = false;
}

Task<Result<void>> ManagerTerm::refresh() {
  CO_TRY(co_await save_damage(state));
  // An idle term would not otherwise notice that a deposed leader has opened a later one.
  CO_TRY(co_await state.store.confirm());
  CO_TRY(const auto remotes, co_await monitor.backup_remotes());
  std::vector<kv::Mutation> obsolete;
  std::erase_if(state.remote_checks, [&](const auto& entry) {
    const auto has_name = [&](const remote::Remote& remote) { return remote.settings.name == entry.first; };
    if (entry.second.running || std::ranges::any_of(remotes, has_name)) return false;
    if (!entry.second.error.empty()) obsolete.push_back(FencedStore::erase(RemoteCheck::kPrefix + entry.first));
    return true;
  });
  if (!obsolete.empty()) CO_TRY(co_await state.store.write(std::move(obsolete)));
  if (remotes.empty()) {
    monitor.clear();
    co_return Result<void>();
  }
  if (!state.store.ended()) start_due_checks(remotes);
  if (!watching_configuration_ && !state.store.ended()) scope.spawn(&ManagerTerm::watch_configuration, this);
  if (state.loop.now() >= next_prunes_) CO_TRY(co_await queue_prunes());
  CO_TRY(co_await monitor.survey(remotes));
  co_return Result<void>();
}

// Each has its own task, so that an unreachable remote delays neither the others nor a survey.
void ManagerTerm::start_due_checks(const std::vector<remote::Remote>& remotes) {
  for (const remote::Remote& remote : remotes) {
    RemoteCheck& check = state.remote_checks[remote.settings.name];
    if (check.running) continue;
    if (check.checked != remote) check.next = check.next_with_packs = Time();
    const Time now = state.loop.now();
    if (now < check.next && (!check.requested || now < check.not_before)) continue;
    check.checked = remote;
    check.running = true;
    scope.spawn(&ManagerTerm::check_remote, this, remote);
  }
}

Task<void> ManagerTerm::check_remote(remote::Remote remote) {
  RemoteCheck& check = state.remote_checks.at(remote.settings.name);  // stays while it is running
  const CancelToken cancel = state.store.token();
  const Time start = state.loop.now();
  const uint64_t failed_jobs = check.failed_jobs;
  const bool packs = start >= check.next_with_packs;
  const bool used =
      std::ranges::any_of(state.copies, [&](const auto& entry) { return entry.second.remote_id == remote.id; });
  const bool rehearse = std::exchange(check.requested, false) || !check.error.empty() || (packs && used);
  const bool writes = (std::exchange(check.is_suspect, false) || !check.error.empty()) && used;

  const Result<void> moved = co_await find_moved_backups(state, remote, cancel);
  Result<void> result = co_await find_missing_backups(state, remote, packs, cancel);
  if (result && packs) check.next_with_packs = start + seconds(86400);
  if (result) result = moved;
  if (result && rehearse) result = co_await rehearse_restore(state, remote, cancel);
  if (result && writes) result = co_await check_remote_write(state, remote, cancel);
  if (cancel.cancelled()) co_return;

  const Time end = state.loop.now();
  check.not_before = end + std::min((end - start) * 10, seconds(3600));
  check.next = check.is_suspect ? end : std::max(check.not_before, end + seconds(result ? 3600 : 300));
  const std::string error = result ? "" : job_error_text(result.error());
  if (error != check.error && (!result || failed_jobs == check.failed_jobs)) {
    std::vector<kv::Mutation> batch{check.set_error(remote.settings.name, error)};
    (void)co_await state.store.write(std::move(batch));  // A failure ends the term.
  }
  check.running = false;
}

Task<void> ManagerTerm::watch_configuration() {
  watching_configuration_ = true;
  const Time start = state.loop.now();
  (void)co_await queue_configuration_backups();
  // It reads every bucket's settings, which must stay a small part of the load.
  const Duration pause = std::min((state.loop.now() - start) * 20, seconds(120));
  (void)co_await state.loop.sleep(pause, state.store.token());
  watching_configuration_ = false;
}

Task<Result<void>> ManagerTerm::queue_configuration_backups() {
  CO_TRY(auto remotes, co_await monitor.backup_remotes());
  CO_TRY(co_await configuration_.compare(remotes));
  if (state.outdated_configurations.empty()) co_return Result<void>();
  CO_TRY(const auto guard, co_await enter(true));
  std::vector<JobRecord> jobs = configuration_.take_due_jobs(remotes);
  for (JobRecord& job : jobs) {
    if (state.store.ended()) break;
    CO_TRY(co_await queue.add(std::move(job)));
  }
  co_return Result<void>();
}

// For garbage in chains that get no further backup, which would prune them.
Task<Result<void>> ManagerTerm::queue_prunes() {
  next_prunes_ = state.loop.now() + std::max(state.tuning.prune_grace / 24, state.tuning.retry_timeout);
  CO_TRY(const auto guard, co_await enter(true));
  CO_TRY(const auto remotes, co_await monitor.backup_remotes());
  const int64_t now = state.now_unix_ns();
  for (const remote::Remote& remote : remotes) {
    const bool due = std::ranges::any_of(state.copies, [&](const auto& entry) {
      const CopyRecord& copy = entry.second;
      return copy.remote_id == remote.id && copy.prune_pending &&
             std::abs(now - copy.pruned_unix_ns) > state.tuning.prune_grace.ns;
    });
    const bool queued = std::ranges::any_of(state.jobs, [&](const auto& entry) {
      const JobRecord& job = entry.second;
      return !job.finished() && job.request.remote == remote.settings.name && job.as<PruneRequest>() != nullptr;
    });
    if (!due || queued) continue;
    JobRecord job;
    job.request = {.remote = remote.settings.name, .what = PruneRequest()};
    job.automatic = true;
    CO_TRY(co_await queue.add(std::move(job)));
  }
  co_return Result<void>();
}

Task<Result<void>> ManagerTerm::release_remote(std::string name) {
  remote::Registry registry(state.context.client);
  CO_TRY(const auto remote, co_await registry.get(name, {.cancel = state.store.token()}));
  for (const auto& [schedule, record] : state.schedules) {
    if (record.schedule.remote != name) continue;
    co_return Error(Errc::condition_failed,
                    fmt::format("schedule {} uses remote {}: change or remove the schedule first", schedule, name));
  }
  for (const auto& [id, job] : state.jobs) {
    if (job.finished() || job.request.remote != name) continue;
    co_return Error(Errc::condition_failed,
                    fmt::format("a job uses remote {}: wait, or run cairn backup cancel {}", name, id.to_string()));
  }
  std::vector<CopyRecord> copies;
  for (const auto& [key, copy] : state.copies) {
    if (copy.remote_id == remote.id) copies.push_back(copy);
  }
  for (const CopyRecord& copy : copies) {
    auto released = co_await release_backup_snapshots(state, copy.source, name, "", {});
    if (!released) co_return std::move(released).error().with_context(source_title(copy.source));
  }
  // Only now, so that a source that is unavailable costs no other its chain.
  for (const CopyRecord& copy : copies) {
    state.copies.erase(copy.key());
    CO_TRY(co_await state.store.write({FencedStore::erase(copy.key()), FencedStore::erase(copy.chain_key()),
                                       FencedStore::erase(copy.read_back_key())}));
  }
  co_return Result<void>();
}

Task<Result<std::vector<Protection>>> ManagerTerm::protection() {
  CO_TRY(auto remotes, co_await monitor.backup_remotes());
  co_return co_await monitor.survey(std::move(remotes));
}

}  // namespace cairn::backup
