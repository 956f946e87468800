// Restores and standbys.
//
//   queued ──▶ running ──────────────────────▶ publish ──▶ done
//               │   ▲ a newer backup              ▲
//               ▼   │                             │ promote
//              standby ───────────────────────────┘
#include <fmt/format.h>

#include <optional>
#include <set>
#include <utility>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/job_run.h"
#include "backup/jobs/standby/group.h"
#include "backup/jobs/standby/promotion.h"
#include "backup/jobs/standby/search.h"
#include "backup/repository/errors.h"
#include "base/log.h"
#include "reactor/deadline.h"

namespace cairn::backup {
namespace {

// A promotion looks for a last backup, but must also work when the remote is gone.
constexpr Duration kPromotionPollTimeout = seconds(10);
// Once the remote has responded. The search for a group takes several requests for each chain.
constexpr Duration kPromotionTimePerChain = seconds(3);

class RestoreJob {
 public:
  RestoreJob(JobRun& run, RestoreRequest request)
      : run_(run), state_(run.state), job_(run.job), request_(std::move(request)) {}

  Task<Result<void>> run() {
    if (job_.applied.empty()) CO_TRY(co_await apply(request_.backup, run_.token()));
    if (request_.standby && !job_.publishing) CO_TRY(co_await follow());
    if (run_.token().cancelled()) co_return Error(Errc::cancelled);
    // From here on clients may have the copy, so no later attempt may update it.
    job_.publishing = true;
    run_.unreachable = false;  // publishing needs no remote
    job_.state = JobState::running;
    CO_TRY(co_await run_.save());
    CO_TRY(Driver* const driver, state_.driver(job_.source.kind));
    Work work = run_.work();
    work.cancel = state_.store.token();
    auto published = co_await driver->publish(request_.target, work);
    if (published) job_.staged = false;
    if (!job_.items.empty()) job_.items.front().state = published ? "done" : "failed";
    const Errc code = published.code();
    if (code == Errc::condition_failed || code == Errc::already_exists || code == Errc::no_space)
      job_.publishing = false;
    // The copy is unusable, so the next attempt must fill it again. A standby checks its copy by itself.
    if (code == Errc::condition_failed && !request_.standby) {
      job_.applied.clear();
      job_.items.clear();
    }
    co_return published;
  }

 private:
  // Returns when the job is promoted.
  Task<Result<void>> follow() {
    for (;;) {
      const bool last_round = job_.promoting;
      if (!last_round) job_.refusal.clear();
      if (!last_round && job_.applying.empty()) CO_TRY(co_await rest());
      const StandbyFindings before = job_.findings;
      Result<void> updated = co_await update(last_round);
      if (updated) updated = search_.check_readable();
      if (!updated && updated.code() != Errc::cancelled && job_.wanted_backup() != job_.applied)
        job_.findings.update_has_failed = true;
      // Also between promotions, since those of its peers read the record.
      if (const Result<void> adopted = co_await adopt_completed_update(); !adopted && last_round) co_return adopted;
      search_.update_warnings();
      if (job_.findings != before) CO_TRY(co_await run_.save());
      std::set<Id128> removed_peers;
      if (last_round) removed_peers = co_await find_removed_peers(state_, job_);
      if (!state_.still_leads() || run_.token().cancelled()) co_return Error(Errc::cancelled);
      if (last_round) co_return check_promotion(run_, search_, updated, removed_peers);
      if (job_.promoting) continue;
      if (updated) updated = check_standby(run_, search_);
      job_.error_message = updated ? "" : job_error_text(updated.error());
      // The next leader must warn before its first search has ended.
      if (std::exchange(job_.error, updated.code()) != updated.code()) CO_TRY(co_await run_.save());
      CO_TRY(co_await rest());
      (void)co_await state_.loop.sleep(state_.tuning.standby_poll, run_.idle_token());
      if (run_.token().cancelled()) co_return Error(Errc::cancelled);
    }
  }

  Task<Result<void>> rest() {
    job_.progress.phase = "waiting for the next backup";
    if (std::exchange(job_.state, JobState::standby) != JobState::standby) CO_TRY(co_await run_.save());
    co_return Result<void>();
  }

  Task<Result<void>> start_over_if_lost() {
    CO_TRY(Driver* const driver, state_.driver(job_.source.kind));
    // If the pool cannot tell now, the next poll or publish() does.
    const Result<bool> lost = co_await driver->has_lost_copy(request_.target, run_.work());
    if (!lost || !*lost) co_return Result<void>();
    LOG(warn, "standby {} may have lost data, and is restored again", request_.target.name);
    co_return co_await start_over(job_.applied, true);
  }

  Task<Result<void>> update(bool last_round) {
    if (job_.applying.empty()) CO_TRY(co_await start_over_if_lost());
    // A promotion interrupts the requests of an update, and resumes it only if the remote responds.
    const CancelToken cancel = last_round ? run_.token() : run_.idle_token();
    int64_t chains = 0;
    if (last_round) {
      CO_TRY(chains, co_await count_chains());
    }
    Result<void> resumed;
    if (!job_.applying.empty()) resumed = co_await apply(job_.applying, cancel);
    // Only a backup that has become unreadable, or does not fit, is abandoned for another one.
    if (!resumed && !prevents_restore(resumed.code()) && resumed.code() != Errc::no_space) co_return resumed;
    CO_TRY(co_await adopt_completed_update());
    const Duration limit = kPromotionPollTimeout + kPromotionTimePerChain * chains;
    Deadline poll(state_.loop, last_round ? state_.loop.now() + limit : Time::never(), cancel);
    CO_TRY(job_.findings.chosen, co_await search_.find_newest(poll.token()));
    if (job_.findings.chosen == (job_.applying.empty() ? job_.applied : job_.applying)) co_return resumed;
    co_return co_await apply(job_.findings.chosen, cancel);
  }

  Task<Result<int64_t>> count_chains() {
    Deadline limit(state_.loop, state_.loop.now() + kPromotionPollTimeout, run_.token());
    CO_TRY(const auto repository, co_await run_.connect(limit.token()));
    CO_TRY(const auto chains, co_await repository->list_chains());
    co_return std::ssize(chains);
  }

  Task<Result<void>> apply(std::string id, CancelToken remote_cancel) {
    CO_TRY(const auto slot, co_await run_.begin(remote_cancel));
    CO_TRY(const auto repository, co_await run_.connect(remote_cancel));
    auto opened = co_await repository->open_backup(id);
    if (!opened) co_return co_await record_backup_check(run_, id, opened.error());
    OpenBackup& backup = *opened;
    CO_TRY(check(backup.info));
    CO_TRY(Driver* const driver, state_.driver(backup.info.source.kind));
    job_.applying_instant = {.snapshot_unix_ns = backup.info.snapshot.created_unix_ns,
                             .completed_unix_ns = backup.info.completed_unix_ns,
                             .last_loss = last_loss_of_backup(backup.info),
                             .uploaded_after_loss = backup.info.snapshot.labels.contains(kUploadedAfterLossLabel),
                             .root = backup.root};
    if (job_.applying != id) {
      // It keeps its first name, by which a successor is recognized.
      std::string name = job_.applied.empty() ? backup.info.source.name : job_.source.name;
      job_.source = backup.info.source;
      job_.source.name = std::move(name);
      job_.cluster = backup.info.cluster;
      job_.staged = true;
      CO_TRY(co_await start_over(id, !job_.applying.empty()));
    }
    CO_TRY(auto previous, co_await open_previous(*repository));
    Result<void> restored = co_await fill(*driver, backup, previous ? &*previous : nullptr);
    // The damage may be in the previous backup. A refusal may pass, so it does not justify a second copy.
    if (previous && restored.code() == Errc::corrupt) {
      CO_TRY(co_await start_over(id, true));
      restored = co_await fill(*driver, backup, nullptr);
    }
    if (restored.code() == Errc::corrupt) co_return co_await record_backup_check(run_, id, restored);
    if (!restored) co_return restored;
    co_return co_await record_applied();
  }

  Task<Result<void>> fill(Driver& driver, OpenBackup& backup, OpenBackup* previous) {
    FencedCell checkpoint(state_.store, job_.checkpoint_key());
    co_return co_await driver.restore({.backup = &backup,
                                       .target = request_.target,
                                       .checkpoint = &checkpoint,
                                       .update = !job_.applied.empty(),
                                       .previous = previous},
                                      run_.work());
  }

  // The driver commits an update before the job records it, and either may fail in between.
  Task<Result<void>> adopt_completed_update() {
    if (job_.applying.empty() || job_.applying == job_.applied) co_return Result<void>();
    CO_TRY(Driver* const driver, state_.driver(job_.source.kind));
    CO_TRY(const std::string completed, co_await driver->completed_backup(request_.target, run_.work()));
    if (completed != job_.applying) co_return Result<void>();
    co_return co_await record_applied();
  }

  Task<Result<void>> record_applied() {
    job_.applied = std::exchange(job_.applying, "");
    job_.applied_instant = job_.applying_instant;
    job_.findings.chosen.clear();
    job_.findings.applied_is_gone = false;
    job_.findings.update_has_failed = false;
    report_applied_backup(job_);
    co_return co_await run_.save();
  }

  Task<Result<std::optional<OpenBackup>>> open_previous(Repository& repository) {
    if (job_.applied.empty() || job_.replace_all) co_return std::optional<OpenBackup>();
    auto opened = co_await repository.open_backup(job_.applied);
    // Retention in the source's cluster often removes it as soon as the next backup exists.
    if (opened.code() == Errc::not_found) opened = repository.reopen_backup(job_.applied, job_.applied_instant.root);
    if (opened) co_return std::optional(*std::move(opened));
    if (!is_lost_object(opened.code())) co_return opened.error();
    CO_TRY(co_await start_over(job_.applying, true));
    co_return std::optional<OpenBackup>();
  }

  Task<Result<void>> start_over(std::string id, bool replace_all) {
    job_.applying = std::move(id);
    job_.replace_all = replace_all;
    return state_.store.write({run_.mutation(), FencedStore::erase(job_.checkpoint_key())});
  }

  Result<void> check(const BackupInfo& info) const {
    if (info.source.kind == SourceKind::configuration) {
      return Error(Errc::invalid_argument,
                   fmt::format("backup {} holds the configuration: use cairn backup restore --all --configuration-only",
                               info.id));
    }
    if (info.source.kind == SourceKind::volume &&
        !(request_.target.paths.empty() && request_.target.directory.empty())) {
      return Error(Errc::invalid_argument, fmt::format("backup {} holds a volume, which has no paths", info.id));
    }
    return {};
  }

  JobRun& run_;
  ManagerState& state_;
  JobRecord& job_;
  const RestoreRequest request_;
  StandbySearch search_{run_};
};

ClusterRestorer::Run cluster_restore_run(JobRun& run, Repository* repository, StateCell* checkpoint) {
  return {.request = *run.job.as<ClusterRestoreRequest>(),
          .remote = run.job.request.remote,
          .repository = repository,
          .drivers = run.state.drivers,
          .checkpoint = checkpoint,
          .items = &run.job.items,
          .work = run.work(),
          .as_of_unix_ns = run.job.request.as_of_unix_ns};
}

}  // namespace

Task<Result<void>> run_job(JobRun& run, RestoreRequest request) {
  RestoreJob job(run, std::move(request));
  co_return co_await job.run();
}

Task<Result<void>> run_job(JobRun& run, ClusterRestoreRequest request) {
  if (run.state.restorer == nullptr) co_return Error(Errc::unsupported, "this node cannot restore a configuration");
  CO_TRY(const auto slot, co_await run.begin());
  CO_TRY(const auto repository, co_await run.connect(run.token()));
  run.job.items.clear();
  run.job.staged = !request.dry_run;
  CO_TRY(co_await run.save());
  FencedCell checkpoint(run.state.store, run.job.checkpoint_key());
  auto restored = co_await run.state.restorer->restore(cluster_restore_run(run, repository.get(), &checkpoint));
  if (restored) run.job.staged = false;
  co_return restored;
}

Task<Result<void>> discard_restore_job(JobRun& run) {
  Work work = run.work();
  work.cancel = run.state.store.token();
  if (const auto* request = run.job.as<RestoreRequest>()) {
    CO_TRY(Driver* const driver, run.state.driver(run.job.source.kind));
    co_return co_await driver->discard(request->target, work);
  }
  ASSERT(run.state.restorer != nullptr);
  FencedCell checkpoint(run.state.store, run.job.checkpoint_key());
  ClusterRestorer::Run discard = cluster_restore_run(run, nullptr, &checkpoint);
  discard.work = work;
  co_return co_await run.state.restorer->discard(discard);
}

}  // namespace cairn::backup
