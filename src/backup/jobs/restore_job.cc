// Restores and standbys.
//
//   queued ──▶ running ──────────────────────▶ publish ──▶ done
//               │   ▲ a newer backup              ▲
//               ▼   │                             │ promote
//              standby ───────────────────────────┘
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/job_run.h"
#include "backup/jobs/live_backups.h"
#include "backup/jobs/standby_group.h"
#include "backup/jobs/standby_watch.h"
#include "backup/repository/errors.h"
#include "backup/repository/layout.h"
#include "base/log.h"
#include "reactor/deadline.h"

namespace cairn::backup {
namespace {

// A promotion looks for a last backup, but must also work when the remote is gone.
constexpr Duration kPromotionPollTimeout = seconds(10);
// Once the remote has responded. The search for a group takes several requests for each chain.
constexpr Duration kPromotionTimePerChain = seconds(3);
// Longer than one interrupted run of a daily schedule leaves a group incomplete.
constexpr Duration kMaxStandbyGroupWait = seconds(int64_t{36} * 3600);
constexpr const char* kLossSinceEarlierBackup =
    "its source's pool has lost data, which earlier backups may still have; see cairn backup list";

// A chain's last backup may be of an old snapshot. One that completed before a snapshot cannot have a newer one.
Task<Result<BackupInfo>> find_newest_snapshot(Repository& repository, BackupInfo head, std::string& skipped) {
  for (size_t count = 2;; count *= 4) {
    CO_TRY(BackupListing listing, co_await repository.list(head.chain, count));
    if (!listing.unreadable.empty()) skipped = listing.unreadable.front();
    const bool has_all = listing.backups.size() < count;
    drop_backups_with_tombstones(listing);
    if (listing.backups.empty() && has_all) co_return head;
    if (listing.backups.empty()) continue;
    const BackupInfo& newest = *std::ranges::max_element(listing.backups, {}, &restore_rank);
    if (has_all || listing.backups.front().completed_unix_ns <= newest.snapshot.created_unix_ns) co_return newest;
  }
}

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
      if (last_round) next_group_search_ = state_.loop.now();
      if (!last_round) job_.refusal.clear();
      if (!last_round && job_.applying.empty()) CO_TRY(co_await rest());
      Result<void> updated = co_await update(last_round);
      if (updated && !unreadable_head_.empty()) updated = Error(Errc::corrupt, unreadable_head_);
      if (!updated && updated.code() != Errc::cancelled && !job_.applying.empty()) job_.update_has_failed = true;
      // Also between promotions, since those of its peers read the record.
      if (const Result<void> adopted = co_await adopt_completed_update(); !adopted && last_round) co_return adopted;
      std::set<Id128> removed_peers;
      if (last_round) removed_peers = co_await find_removed_peers(state_, job_);
      if (!state_.still_leads() || run_.token().cancelled()) co_return Error(Errc::cancelled);
      if (last_round) co_return check_promotion(updated, removed_peers);
      if (job_.promoting) continue;
      if (updated) updated = watch_.check_not_replaced();
      if (updated) updated = watch_.check_not_ahead(state_.now_unix_ns());
      if (updated) updated = watch_.check_not_removed();
      if (updated) updated = watch_.check_not_overdue(state_.now_unix_ns());
      if (updated) updated = check_group_wait();
      job_.error = updated.code();
      job_.error_message = updated ? "" : job_error_text(updated.error());
      CO_TRY(co_await rest());
      (void)co_await state_.loop.sleep(state_.tuning.standby_poll, run_.idle_token());
      if (run_.token().cancelled()) co_return Error(Errc::cancelled);
    }
  }

  // Nothing may suspend between this and setting `publishing`, or concurrent promotions could miss each other.
  Result<void> check_promotion(const Result<void>& updated, const std::set<Id128>& removed_peers) {
    const bool complete =
        updated && group_.backup && group_.backup->snapshot.created_unix_ns == job_.applied_instant.snapshot_unix_ns;
    std::string notes =
        describe_group_mismatch(state_, job_, complete ? group_.peers : std::set<Id128>(), removed_peers);
    const auto add = [&](const std::string& note) { notes += (notes.empty() ? "" : "; ") + note; };
    if (job_.waits_for_group) add(incomplete_group_text());
    if (const auto current = watch_.check_not_ahead(state_.now_unix_ns()); !current) add(current.error().message());
    if (const auto current = watch_.check_not_removed(); !current) add(current.error().message());
    if (const std::string& next = job_.applying.empty() ? chosen_ : job_.applying;
        !next.empty() && next != job_.applied)
      add(fmt::format("backup {} is newer, but could not be applied", next));
    const std::string refusal = notes;
    if (const auto current = watch_.check_not_replaced(); !current) add(current.error().message());
    if (const auto current = watch_.check_not_overdue(state_.now_unix_ns()); !current) add(current.error().message());
    if (!reported_loss().empty()) add(reported_loss());
    if (!updated) add("the last update failed, so a newer backup may exist: " + job_error_text(updated.error()));
    if (updated && !skipped_manifest_.empty()) add("a newer backup may exist: " + skipped_manifest_);
    report(describe_promoted_instants(state_, job_) + (notes.empty() ? "" : "; ") + notes);
    if (refusal.empty() || std::exchange(job_.refusal, refusal) == refusal) return {};
    job_.items.front().state = "failed";
    return Error(Errc::condition_failed, refusal +
                                             "; restore backups of one instant by their ids (see cairn backup list), "
                                             "or promote again to accept this");
  }

  std::string incomplete_group_text() const {
    if (searched_backup_.empty()) return "the group of its last known backup is incomplete";
    if (searched_backup_ == job_.applied) return "not all volumes of its group have a backup of this instant";
    return fmt::format("backup {} is newer, but its group is incomplete", searched_backup_);
  }

  Result<void> check_group_wait() const {
    const int64_t since_ns = group_.waiting_since_unix_ns;
    if (since_ns == 0 || searched_backup_ == job_.applied || state_.now_unix_ns() - since_ns <= kMaxStandbyGroupWait.ns)
      return {};
    return Error(Errc::condition_failed, incomplete_group_text() + "; back up the whole group to this remote");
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
    CO_TRY(chosen_, co_await find_newest(poll.token()));
    if (chosen_ == (job_.applying.empty() ? job_.applied : job_.applying)) co_return resumed;
    co_return co_await apply(chosen_, cancel);
  }

  Task<Result<int64_t>> count_chains() {
    Deadline limit(state_.loop, state_.loop.now() + kPromotionPollTimeout, run_.token());
    CO_TRY(const auto repository, co_await run_.connect(limit.token()));
    CO_TRY(const auto chains, co_await repository->list_chains());
    co_return std::ssize(chains);
  }

  // Never older than the applied backup.
  Task<Result<std::string>> find_newest(CancelToken cancel) {
    CO_TRY(const auto repository, co_await run_.connect(cancel));
    CO_TRY(const auto chains, co_await repository->list_chains());
    std::optional<BackupInfo> newest;
    GroupSearch search;
    std::map<std::string, std::vector<uint64_t>> tombstones;  // by chain
    unreadable_head_.clear();
    skipped_manifest_.clear();
    for (const std::string& chain : chains) {
      if (other_chains_.contains(chain) && !watch_.is_successor(chain)) continue;
      CO_TRY(const BackupListing listing, co_await repository->list(chain, 1));
      // A newer backup may still be readable, so the update goes on, and fails afterwards.
      if (!listing.unreadable.empty() &&
          (listing.backups.empty() || listing.backups.back().source.id == job_.source.id))
        unreadable_head_ = listing.unreadable.front();
      if (listing.backups.empty()) continue;
      const BackupInfo& head = listing.backups.back();
      watch_.note(head);
      const bool same_kind = head.cluster == job_.cluster && head.source.kind == job_.source.kind;
      if (!same_kind || head.source.id != job_.source.id) {
        other_chains_[chain] = same_kind ? head.source.id : Id128();
        continue;
      }
      search.own_chains.push_back(chain);
      tombstones[chain] = listing.tombstones;
      CO_TRY(const BackupInfo info, co_await find_newest_snapshot(*repository, head, skipped_manifest_));
      if (!newest || restore_rank(info) > restore_rank(*newest)) newest = info;
    }
    CO_TRY(co_await note_removal(newest, tombstones[repo::chain_of(job_.applied)]));
    if (!newest) co_return Error(Errc::not_found, "the remote no longer has a backup of " + source_title(job_.source));
    for (const std::string& chain : chains) {
      if (other_chains_.contains(chain) && !other_chains_.at(chain).is_zero()) search.other_chains.push_back(chain);
    }
    CO_TRY(co_await search_group(*repository, *newest, std::move(search)));
    const bool waits = group_.waiting_since_unix_ns != 0;
    if (std::exchange(job_.waits_for_group, waits) != waits) CO_TRY(co_await run_.save());
    // If the remote has never had the whole group, there is no consistent state to keep.
    if (!job_.group_peers.empty()) newest = group_.backup;
    if (!newest || !supersedes_applied(*newest)) co_return job_.applied;

    // A standby never goes back, so it must not apply data that a user has rejected.
    CO_TRY(const bool removed, co_await is_removal_on_record(state_, *newest));
    if (!removed && !std::ranges::binary_search(tombstones[newest->chain], newest->sequence)) co_return newest->id;
    unreadable_head_ = "backup " + newest->id + " is not applied, because it may have been removed; remove it again";
    co_return job_.applied;
  }

  // A later backup ends the warning only once it is applied.
  Task<Result<void>> note_removal(const std::optional<BackupInfo>& newest, const std::vector<uint64_t>& tombstones) {
    CO_TRY(const auto applied, repo::BackupId::parse(job_.applied));
    const bool is_certain = (unreadable_head_.empty() && skipped_manifest_.empty()) ||
                            std::ranges::binary_search(tombstones, applied.sequence);
    bool is_gone = job_.applied_is_gone && !(newest && newest->id == job_.applied);
    if (is_certain && (!newest || newest->snapshot.created_unix_ns < job_.applied_instant.snapshot_unix_ns))
      is_gone = true;
    if (std::exchange(job_.applied_is_gone, is_gone) == is_gone) co_return Result<void>();
    co_return co_await run_.save();
  }

  bool supersedes_applied(const BackupInfo& info) const {
    if (info.snapshot.created_unix_ns != job_.applied_instant.snapshot_unix_ns)
      return info.snapshot.created_unix_ns > job_.applied_instant.snapshot_unix_ns;
    return info.completed_unix_ns > job_.applied_instant.completed_unix_ns &&
           last_loss_of_backup(info) <= job_.applied_instant.last_loss;
  }

  // Updates `group_` and the job's peers.
  Task<Result<void>> search_group(Repository& repository, BackupInfo newest, GroupSearch search) {
    if (newest.group_size < 2) group_ = {.backup = newest};
    const Time start = state_.loop.now();
    const bool was_complete = group_.backup && group_.backup->id == newest.id && group_.waiting_since_unix_ns == 0;
    // A promotion searches again, since a peer's backup may have been removed.
    if (was_complete && (!job_.promoting || newest.group_size < 2)) co_return Result<void>();
    if (searched_backup_ == newest.id && start < next_group_search_) co_return Result<void>();
    std::ranges::partition(search.other_chains, [this](const std::string& chain) {
      return job_.group_peers.contains(other_chains_.at(chain));
    });
    // A standby that began with a part of a group learns its peers from an older backup.
    if (!job_.group_peers.empty() || !searched_backup_.empty())
      search.since_unix_ns = job_.applied_instant.snapshot_unix_ns;
    CO_TRY(group_, co_await find_complete_group(repository, std::move(search)));
    searched_backup_ = newest.id;
    // The search for a missing member reads every volume's chain, which must stay a small part of the load.
    next_group_search_ = start + (state_.loop.now() - start) * 10;
    if (group_.peers.empty() || group_.peers == job_.group_peers) co_return Result<void>();
    job_.group_peers = group_.peers;
    co_return co_await run_.save();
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
    const bool lost = !job_.applied.empty() && job_.applied_instant.last_loss < job_.applying_instant.last_loss;
    job_.applied = std::exchange(job_.applying, "");
    job_.applied_instant = job_.applying_instant;
    job_.applied_is_gone = false;
    job_.update_has_failed = false;
    if (job_.applied_instant.uploaded_after_loss) {
      report(kUploadedAfterLossWarning);
    } else {
      report(lost || !reported_loss().empty() ? kLossSinceEarlierBackup : "");
    }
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

  std::string reported_loss() const {
    for (const char* note : {kUploadedAfterLossWarning, kLossSinceEarlierBackup}) {
      if (!job_.items.empty() && job_.items.front().message.contains(note)) return note;
    }
    return "";
  }

  void report(std::string message) {
    job_.items = {{.kind = job_item_kind(job_.source.kind),
                   .name = request_.target.name,
                   .backup = job_.applied,
                   .state = "done",
                   .message = std::move(message)}};
  }

  JobRun& run_;
  ManagerState& state_;
  JobRecord& job_;
  const RestoreRequest request_;
  std::string chosen_;  // by the last search
  CompleteGroup group_;
  std::string searched_backup_;  // the source's newest one when `group_` was found
  Time next_group_search_;
  std::string unreadable_head_;                // the error of a chain that may have a newer backup
  std::string skipped_manifest_;               // the error of an earlier backup, whose snapshot may be newer
  std::map<std::string, Id128> other_chains_;  // their sources; zero for another kind or cluster
  StandbyWatch watch_{job_};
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
