#include "backup/jobs/source_chain.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/damage.h"
#include "backup/jobs/live_backups.h"
#include "backup/jobs/missing_backups.h"
#include "backup/jobs/retention.h"
#include "backup/repository/layout.h"
#include "backup/schedules/snapshot_set.h"
#include "base/internal_labels.h"
#include "control/cluster_map.h"

namespace cairn::backup {
namespace {

CopyRecord& find_or_add_copy(JobRun& run, const Source& source) {
  const CopyRecord fresh{.remote_id = run.remote.id,
                         .source = {.kind = source.kind, .id = source.id, .name = source.name},
                         .pruned_unix_ns = run.state.now_unix_ns()};
  CopyRecord& copy = run.state.copies.try_emplace(fresh.key(), fresh).first->second;
  copy.source = fresh.source;
  return copy;
}

void request_remote_check(JobRun& run) { run.state.remote_checks[run.job.request.remote].requested = true; }

bool needs_fresh_upload(const CopyRecord& copy) { return copy.damaged && is_newest_backup_suspect(copy); }

}  // namespace

SourceChain::SourceChain(JobRun& run, Repository& repository, const Source& source)
    : run_(run),
      state_(run.state),
      repository_(repository),
      copy_(find_or_add_copy(run, source)),
      cell_(state_.store, copy_.chain_key()) {}

Task<Result<void>> SourceChain::back_up(BackupInfo& info, bool full, Expiry expiry) {
  expiry_ = expiry;
  auto result = co_await with_chain([&] { return upload_and_expire(info, full); });
  if (result || !state_.still_leads()) co_return result;
  if (!run_.token().cancelled()) copy_.last_error = job_error_text(result.error());
  copy_.prune_pending = true;  // for the packs after the last checkpoint
  CO_TRY(co_await state_.store.save(copy_));
  // Otherwise neither a shorter retention nor the end of a lock would ever free a full remote.
  if (result.code() != Errc::no_space) co_return result;
  (void)co_await remove_expired(std::max(expiry, Expiry::until_last_success));
  (void)co_await make_room();
  co_return result;
}

Task<Result<void>> SourceChain::make_room() {
  co_return co_await with_chain([this] { return prune_packs(/*remote_is_full=*/true); });
}

Task<Result<void>> SourceChain::remove_expired(Expiry expiry) {
  expiry_ = expiry;
  co_return co_await with_chain([this] { return expire(); });
}

Task<Result<void>> SourceChain::prune(std::string backup) {
  co_return co_await with_chain([&] { return remove_and_prune(backup); });
}

Task<Result<void>> SourceChain::with_chain(std::function<Task<Result<void>>()> step) {
  CO_TRY(const auto lock, co_await state_.chain_locks.take(copy_.key(), run_.token()));
  auto result = co_await open_and_run(step);
  if (chain_) co_await chain_->close();
  chain_.reset();
  co_return result;
}

Task<Result<void>> SourceChain::open_and_run(const std::function<Task<Result<void>>()>& step) {
  const auto* request = run_.job.as<BackupRequest>();
  const Unreadable unreadable = request != nullptr && request->accept_rollback ? Unreadable::skip : Unreadable::fail;
  CO_TRY(const auto newer,
         co_await adopt_newer_backup(state_, repository_, copy_, run_.remote.settings.url, unreadable));
  if (newer) {
    // Opening begins a new chain, which restores then prefer. A user must confirm that, after the recovery.
    const JobRecord& job = run_.job;
    const auto* pruning = job.as<PruneRequest>();
    if (pruning != nullptr && pruning->backup.empty()) {
      copy_.prune_pending = false;
      co_return co_await state_.store.save(copy_);
    }
    if (request == nullptr || !request->accept_rollback || job.created_unix_ns < newer->completed_unix_ns)
      co_return Error(Errc::condition_failed, newer_backup_text(newer->id));
    state_.newer_backups.erase(newer->id);
  }
  const ChainOwner owner{.cluster = state_.context.client.map().cluster, .last_loss = state_.store.last_loss()};
  CO_TRY(chain_, co_await repository_.open_chain(&cell_, owner));
  if (!copy_.backup.empty() && !copy_.backup.starts_with(chain_->id())) {
    // One cause of a new chain is that the remote has lost the old one.
    if ((co_await repository_.open_backup(copy_.backup)).code() == Errc::not_found) {
      const auto* pruning = run_.job.as<PruneRequest>();
      if (pruning != nullptr && pruning->backup != copy_.backup) {
        // Without the record, nothing would warn about a deleted source.
        record_hidden_backups(state_, copy_, Error(Errc::not_found, "the remote no longer has backup " + copy_.backup));
      } else {
        set_newest_backup(copy_, {}, run_.remote.settings.url);
        copy_.verified_unix_ns = 0;
      }
    }
  }
  // Whatever made the old chain unusable may also fail a restore.
  if (!copy_.chain.empty() && copy_.chain != chain_->id()) {
    request_remote_check(run_);
    copy_.chain_replaced_unix_ns = state_.now_unix_ns();
  }
  set_chain(copy_, chain_->id());
  copy_.base_snapshot = chain_->head() ? chain_->head()->snapshot.name : "";
  // Opening the chain may have completed the backup of a job that was cancelled or has failed.
  if (chain_->head() && chain_->head()->snapshot.created_unix_ns > copy_.snapshot_unix_ns) request_remote_check(run_);
  CO_TRY(co_await state_.store.save(copy_));
  co_return co_await step();
}

// A retry must not displace a later run's backup, nor an intact backup of a snapshot that has lost data since.
Task<Result<std::optional<BackupInfo>>> SourceChain::find_earlier_upload(const BackupInfo& info) {
  std::optional<BackupInfo> found;
  if (needs_fresh_upload(copy_) || info.schedule.empty() || (!run_.job.automatic && run_.job.attempts == 1))
    co_return found;
  const int64_t wanted_ns = info.snapshot.created_unix_ns;
  const auto suffices = [&](const BackupInfo& other) {
    if (other.chain == copy_.chain && other.sequence <= copy_.suspect_sequence) return false;
    const int64_t other_ns = other.snapshot.created_unix_ns;
    if (other_ns == wanted_ns && other.snapshot.name == info.snapshot.name)
      return (other.schedule == info.schedule && has_group_of(other, info)) ||
             other.snapshot.identity != info.snapshot.identity;
    // The later run may have left its group incomplete.
    if (regroups_ && !info.group.empty()) return false;
    return other.schedule == info.schedule && other_ns >= wanted_ns && other_ns <= state_.now_unix_ns();
  };
  const std::optional<BackupInfo>& head = chain_->head();
  if (head && suffices(*head)) co_return head;
  if (copy_.backup.empty() || copy_.snapshot_unix_ns < wanted_ns) co_return found;
  CO_TRY(const BackupListing listing,
         co_await list_live_backups(state_, repository_, run_.remote, repo::chain_of(copy_.backup)));
  for (const BackupInfo& other : listing.backups) {
    if (suffices(other)) found = other;
  }
  co_return found;
}

bool SourceChain::has_group_of(const BackupInfo& earlier, const BackupInfo& info) const {
  return !regroups_ || group_digest_of(earlier) == group_digest_of(info);
}

bool SourceChain::is_committed(const BackupInfo& info) const {
  const std::optional<BackupInfo>& head = chain_->head();
  if (!head || needs_fresh_upload(copy_) || head->schedule != info.schedule) return false;
  if (head->snapshot.identity != info.snapshot.identity || !has_group_of(*head, info)) return false;
  // A user may back up an existing snapshot twice, and then expects two backups.
  const JobRecord& job = run_.job;
  return job.as<BackupRequest>()->snapshot.empty() ||
         (job.attempts > 1 && head->completed_unix_ns >= job.created_unix_ns);
}

Task<Result<void>> SourceChain::upload_and_expire(BackupInfo& info, bool full) {
  // The upload makes the whole chain count at a new URL, even if it has no base to check.
  if (copy_.sequence_of(copy_.backup) != 0 && !copy_.has_backup_at(run_.remote.settings.url))
    CO_TRY(co_await has_packs(copy_.backup));
  CO_TRY(auto earlier, co_await find_earlier_upload(info));
  if (!earlier && is_committed(info)) earlier = chain_->head();
  if (earlier && (earlier->id != copy_.backup || !copy_.has_backup_at(run_.remote.settings.url))) {
    CO_TRY(const bool complete, co_await has_packs(earlier->id));
    if (!complete) earlier.reset();
  }
  if (earlier && (!chain_->head() || chain_->head()->id != earlier->id)) {
    // The record and the hold stay with the head.
    info = *earlier;
    if (!copy_.damaged) copy_.last_error.clear();
    CO_TRY(co_await state_.store.save(copy_));
    co_return co_await expire();
  }
  if (earlier) {
    info = *chain_->head();
  } else {
    CO_TRY(info, co_await upload(info, full));
  }
  // Even if the newer backup is incomplete at this URL, because a restore would choose it.
  const bool has_newer = copy_.backup.starts_with(info.chain) &&
                         copy_.snapshot_unix_ns > info.snapshot.created_unix_ns &&
                         copy_.snapshot_unix_ns <= state_.now_unix_ns();
  if (!has_newer && copy_.snapshot_unix_ns >= info.snapshot.created_unix_ns) request_remote_check(run_);
  if (!has_newer) set_newest_backup(copy_, info, run_.remote.settings.url);
  copy_.chain = info.chain;
  copy_.base_snapshot = info.snapshot.name;
  record_finished_upload(copy_);
  CO_TRY(co_await state_.store.save(copy_));

  auto expired = co_await release_backup_snapshots(state_, copy_.source, run_.job.request.remote, copy_.base_snapshot,
                                                   run_.job.id);
  if (expired) expired = co_await expire();
  if (expired) co_return expired;
  co_return std::move(expired).error().with_context("the backup is complete, but the removal of older data failed");
}

Task<Result<Upload>> SourceChain::begin_upload(Snapshot snapshot, bool full) {
  if (!copy_.distrust_pending) {
    // This checks the packs of the base, and may find damage.
    CO_TRY(Upload begun, co_await chain_->begin(snapshot, full));
    if (!copy_.distrust_pending) co_return begun;
    co_await chain_->close();
  }
  CO_TRY(co_await chain_->distrust());
  CO_TRY(Upload fresh, co_await chain_->begin(std::move(snapshot), full));
  CO_TRY(const repo::ChainState known, co_await load_chain_state(state_, copy_));
  record_distrusted_chain(copy_, known.sequence);
  CO_TRY(co_await state_.store.save(copy_));
  co_return fresh;
}

Task<Result<BackupInfo>> SourceChain::upload(BackupInfo info, bool full) {
  // Once a loss is accepted, the backup would hold zeroes under a date before the loss, and displace intact ones.
  if (!info.schedule.empty() && info.snapshot.last_loss > run_.job.snapshot_epoch) {
    co_return Error(Errc::condition_failed,
                    fmt::format("its pool may have lost data since snapshot {}; restore what you need, then take a "
                                "new snapshot: cairn schedule run {}",
                                info.snapshot.name, info.schedule));
  }
  CO_TRY(Driver* const driver, state_.driver(info.source.kind));
  if (info.source.kind != SourceKind::configuration) {
    // The job may have listed the snapshot hours ago, and the backup would pass for one from before the loss.
    CO_TRY(const auto current, co_await driver->snapshots(info.source, run_.token()));
    const auto found = std::ranges::find(current, info.snapshot.name, &Snapshot::name);
    if (found != current.end() && found->last_loss > info.snapshot.last_loss)
      co_return Error(Errc::unavailable, "its pool has lost data during the job; see cairn health, then back up again");
  }
  std::set<std::string> held{info.snapshot.name};
  if (!copy_.base_snapshot.empty()) held.insert(copy_.base_snapshot);
  CO_TRY(co_await driver->hold(info.source, run_.job.request.remote, held, run_.token()));
  CO_TRY(const Upload begun, co_await begin_upload(info.snapshot, full));
  Work work = run_.work();
  OpenBackup previous;
  if (info.source.kind == SourceKind::configuration && !begun.base && !copy_.backup.empty()) {
    auto opened = co_await repository_.open_backup(copy_.backup);
    if (opened) {
      previous = *std::move(opened);
      work.previous = &previous;
    } else if (!is_lost_object(opened.code())) {
      co_return std::move(opened).error();
    }
  }
  CO_TRY(Captured captured, co_await driver->capture(info.source, info.snapshot, begun, work));
  info.attributes = std::move(captured.attributes);
  info.size_bytes = captured.size_bytes;
  info.files = captured.files;
  info.source.labels.erase(kDefaultAccessLabel);
  if (captured.has_default_access) info.source.labels[kDefaultAccessLabel] = "true";
  co_return co_await chain_->commit(std::move(info));
}

Task<Result<void>> SourceChain::expire() {
  if (expiry_ == Expiry::none) co_return Result<void>();
  const uint64_t damage_count = state_.damage_count;
  CO_TRY(const auto expired,
         co_await find_expired_backups(run_, repository_, copy_, expiry_ == Expiry::until_last_success));
  if (!expired.empty()) {
    copy_.prune_pending = true;
    CO_TRY(co_await state_.store.save(copy_));
    auto removed = co_await chain_->remove(expired, [&] {
      const auto in_use = state_.backups_in_use();
      return !is_retention_on_hold(run_) && state_.damage_count == damage_count &&
             std::ranges::none_of(expired, [&](const std::string& id) { return in_use.contains(id); });
    });
    // Also if one is still locked by the remote's clock. The next run tries again.
    if (removed.code() == Errc::condition_failed) {
      run_.retention.has_skipped_removals = true;
      co_return Result<void>();
    }
    if (!removed) co_return removed;
  }
  const bool due = std::abs(state_.now_unix_ns() - copy_.pruned_unix_ns) >= (state_.tuning.prune_grace / 24).ns;
  if (copy_.prune_pending && due) CO_TRY(co_await prune_packs());
  co_return Result<void>();
}

Task<Result<void>> SourceChain::remove_and_prune(std::string backup) {
  if (backup.empty()) co_return co_await prune_packs();
  if (state_.backups_in_use().contains(backup)) {
    co_return Error(Errc::condition_failed, fmt::format("a job uses backup {}; see cairn backup jobs", backup));
  }
  // Opening the chain has dropped a vanished backup from the record.
  if (!backup.starts_with(copy_.chain)) {
    const auto opened = co_await repository_.open_backup(backup);
    if (opened.code() == Errc::not_found && copy_.backup != backup) co_return Result<void>();
    if (!opened) co_return opened.error();
  }
  // The replacement is recorded first, so that no failure leaves a removed backup on record as the off-site copy.
  CO_TRY(const auto replacement, co_await find_replacement(backup));
  const CopyRecord before = copy_;
  const bool marked_damaged = replacement && replace_newest_backup(copy_, *replacement, run_.remote.settings.url);
  copy_.prune_pending = true;
  CO_TRY(co_await state_.store.save(copy_));
  auto removed = co_await chain_->remove({backup}, [&] { return !state_.backups_in_use().contains(backup); });
  if (removed.code() == Errc::condition_failed || removed.code() == Errc::invalid_argument) {
    undo_replacement(copy_, before, marked_damaged);
    CO_TRY(co_await state_.store.save(copy_));
  }
  if (!removed) co_return removed;
  if (replacement) request_remote_check(run_);  // A restore may now prefer another chain.

  if (!chain_->head()) copy_.base_snapshot.clear();
  CO_TRY(co_await release_backup_snapshots(state_, copy_.source, run_.job.request.remote, copy_.base_snapshot,
                                           run_.job.id));
  co_return co_await prune_packs();
}

Task<Result<void>> SourceChain::prune_packs(bool remote_is_full) {
  run_.job.progress.phase = "pruning the backups of " + source_title(copy_.source);
  CO_TRY(const PruneResult pruned, co_await (*chain_.*(remote_is_full ? &Chain::make_room : &Chain::prune))());
  state_.pruned_bytes[run_.job.request.remote] += pruned.deleted_bytes;
  // An upload that was in flight may still arrive.
  copy_.prune_pending = pruned.pending || remote_is_full;
  copy_.pruned_unix_ns = state_.now_unix_ns();
  co_return co_await state_.store.save(copy_);
}

// Records damage if it has not.
Task<Result<bool>> SourceChain::has_packs(std::string backup) {
  const Result<void> checked = co_await repository_.check_packs_of(backup);
  if (checked) co_return true;
  if (!prevents_restore(checked.code())) co_return checked.error();
  record_damage(state_, run_.remote, backup, checked.error());
  co_return false;
}

// The newest backup after the removal of `backup`: complete, suspect, or empty if none is left. None: the record stays.
Task<Result<std::optional<BackupInfo>>> SourceChain::find_replacement(std::string backup) {
  std::optional<BackupInfo> newest;
  if (copy_.backup != backup) co_return newest;
  CO_TRY(const BackupListing listing, co_await list_live_backups(state_, repository_, run_.remote, copy_.chain));
  newest.emplace();
  for (const BackupInfo& info : listing.backups) {
    if (info.id != backup && (newest->id.empty() || restore_rank(info) > restore_rank(*newest))) newest = info;
  }
  if (!newest->id.empty() && !may_be_damaged(copy_, *newest)) CO_TRY(co_await has_packs(newest->id));
  co_return newest;
}

Task<Result<void>> release_backup_snapshots(ManagerState& state, Source source, std::string remote, std::string base,
                                            Id128 job) {
  const CancelToken cancel = state.store.token();
  CO_TRY(Driver* const driver, state.driver(source.kind));
  const auto snapshots = co_await driver->snapshots(source, cancel);
  if (snapshots.code() == Errc::not_found) co_return Result<void>();
  if (!snapshots) co_return snapshots.error();
  // This proves that no later leader has taken one of them.
  CO_TRY(co_await state.store.confirm());
  std::set<std::string> held;
  if (!base.empty()) held.insert(base);
  CO_TRY(co_await driver->hold(source, remote, held, cancel));
  for (const Snapshot& snapshot : *snapshots) {
    if (!snapshot_has_label(snapshot, SnapshotSet::kManualLabel, remote)) continue;
    if (snapshot.name == base || state.snapshots_in_use(job).contains(snapshot.name)) continue;
    auto removed = co_await driver->remove_snapshot(source, snapshot.name, cancel);
    if (!removed && removed.code() != Errc::condition_failed) co_return removed;
  }
  co_return Result<void>();
}

}  // namespace cairn::backup
