// A backup job: snapshots, the upload of each source, the configuration, due verifications, and retention.
#include <algorithm>
#include <cstdlib>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/damage.h"
#include "backup/jobs/job_run.h"
#include "backup/jobs/live_backups.h"
#include "backup/jobs/missing_backups.h"
#include "backup/jobs/retention.h"
#include "backup/jobs/source_chain.h"
#include "backup/schedules/calendar.h"
#include "backup/schedules/snapshot_set.h"

namespace cairn::backup {
namespace {

class BackupJob {
 public:
  BackupJob(JobRun& run, BackupRequest request)
      : run_(run), state_(run.state), job_(run.job), request_(std::move(request)), snapshots_(state_, run.token()) {}

  Task<Result<void>> run() {
    job_.items.clear();
    job_.staged = !job_.request.remote.empty();
    if (!job_.automatic && job_.snapshot_epoch == 0) job_.snapshot_epoch = state_.context.client.epoch();
    CO_TRY(co_await run_.save());
    CO_TRY(co_await prepare_snapshots());
    if (job_.request.remote.empty()) {
      for (const Member& member : snapshots_.members()) report(member, "");
    } else {
      job_.progress.phase = "connecting to remote " + job_.request.remote;
      CO_TRY(repository_, co_await run_.connect(run_.token()));
      url_ = run_.remote.settings.url;
      run_.retention = {};
      for (const Member& member : selected_) run_.retention.sources.insert(member.source.id);
      check_sources_without_snapshot();
      run_.retention.groups_before_loss = co_await find_groups_before_loss();
      CO_TRY(co_await upload_sources());
      CO_TRY(co_await upload_configuration());
      CO_TRY(co_await clear_replaced_damage());
      if (co_await verify_due_sources()) {
        CO_TRY(co_await expire_deferred_sources());
        CO_TRY(co_await expire_configuration());
      }
      CO_TRY(co_await check_chains_are_listed());
      CO_TRY(co_await run_.check_remote_url(url_));
    }
    CO_TRY(snapshots_.status());
    if (!job_.snapshot_error.empty()) co_return Error(Errc::condition_failed, job_.snapshot_error);
    // An interrupted attempt may have left a temporary clone.
    if (job_.attempts == 1) job_.staged = false;
    co_return Result<void>();
  }

 private:
  using Member = SnapshotSet::Member;
  using Expiry = SourceChain::Expiry;

  // 0: none.
  size_t group_of(const Member& member) const {
    if (member.source.kind != SourceKind::volume) return 0;
    return request_.group ? 1 : member.group;
  }

  // A source with a backup fails, because that would pass for this run's. A new source joins the next run.
  void check_sources_without_snapshot() {
    std::set<Id128> present;
    for (const Member& member : snapshots_.members()) present.insert(member.source.id);
    for (Member& member : std::exchange(selected_, {})) {
      if (present.contains(member.source.id)) continue;
      const auto copy = state_.copies.find(CopyRecord{.remote_id = run_.remote.id, .source = member.source}.key());
      if (copy == state_.copies.end() || copy->second.backup.empty()) continue;
      omits_backed_up_source_ = true;
      if (group_of(member) == 0 && !job_.snapshot_error.empty()) continue;
      member.status =
          Error(Errc::condition_failed, job_.snapshot_error.empty() ? "it lacks the run's snapshot " + job_.snapshot +
                                                                          "; run cairn schedule run " + job_.schedule
                                                                    : job_.snapshot_error);
      snapshots_.members().push_back(std::move(member));
    }
  }

  Task<Result<void>> prepare_snapshots() {
    job_.progress.phase = "taking snapshots";
    co_await snapshots_.select(request_.selection);
    selected_ = snapshots_.members();
    if (job_.automatic || !request_.snapshot.empty()) {
      co_await snapshots_.find(job_.snapshot, job_.schedule);
    } else if (job_.schedule.empty()) {
      co_await snapshots_.take(job_.snapshot, {{SnapshotSet::kManualLabel, job_.request.remote}}, request_.group);
    } else {
      co_await snapshots_.take(job_.snapshot, {{SnapshotSet::kScheduleLabel, job_.schedule}}, request_.group);
      const auto pruned = co_await snapshots_.prune(job_.schedule);
      job_.snapshot_error = pruned ? "" : job_error_text(pruned.error());
    }
    if (run_.token().cancelled()) co_return Error(Errc::cancelled);
    co_return Result<void>();
  }

  // A group may span pools, and its members in the other pools show no sign of the loss.
  Task<std::optional<std::set<std::string>>> find_groups_before_loss() {
    std::set<std::string> groups;
    if (job_.schedule.empty()) co_return groups;
    for (const Member& member : snapshots_.members()) {
      if (member.source.kind != SourceKind::volume) continue;
      uint64_t later_loss = last_loss_of_backup({.source = member.source, .snapshot = member.snapshot});
      if (member.status && later_loss == 0) continue;
      const auto copy = state_.copies.find(CopyRecord{.remote_id = run_.remote.id, .source = member.source}.key());
      if (copy == state_.copies.end() || copy->second.chain.empty()) continue;
      const auto listing = co_await list_live_backups(state_, *repository_, run_.remote, copy->second.chain);
      if (listing.code() == Errc::not_found) continue;
      if (!listing || !listing->unreadable.empty()) co_return std::nullopt;
      for (const BackupInfo& info : std::views::reverse(listing->backups)) {
        if (info.schedule != job_.schedule) continue;
        if (last_loss_of_backup(info) < later_loss) groups.insert(info.group);
        later_loss = last_loss_of_backup(info);
      }
    }
    co_return groups;
  }

  // By group_of(), with the volumes that have failed or were left out.
  std::map<size_t, GroupMembers> find_group_members() {
    std::map<size_t, std::set<std::string>> keys;
    std::set<std::pair<size_t, size_t>> merged;
    for (const Member& member : snapshots_.members()) {
      std::set<std::string>& group = keys[group_of(member)];
      group.insert(member_key(member.source));
      // A schedule's own group is complete even if it overlaps another.
      if ((request_.group && !job_.schedule.empty()) || !merged.emplace(group_of(member), member.group).second)
        continue;
      const std::set<std::string>& left_out = snapshots_.left_out(member.group);
      group.insert(left_out.begin(), left_out.end());
    }
    std::map<size_t, GroupMembers> groups;
    for (const auto& [group, members] : keys) groups[group] = GroupMembers::of(members);
    return groups;
  }

  Task<Result<void>> upload_sources() {
    const auto in_group = [this](const Member& member) { return group_of(member) != 0 && member.status; };
    const std::map<size_t, GroupMembers> groups = find_group_members();
    std::map<std::pair<size_t, int64_t>, uint32_t> present;  // by group and the snapshot's time
    for (const Member& member : snapshots_.members()) {
      if (in_group(member)) ++present[{group_of(member), member.snapshot.created_unix_ns}];
    }
    for (Member& member : snapshots_.members()) {
      if (!member.status) {
        report(member, "");
        continue;
      }
      BackupInfo info;
      const uint32_t together = present[{group_of(member), member.snapshot.created_unix_ns}];
      // Separate snapshots are stored as incomplete groups, so that no restore takes them for consistent.
      const GroupMembers group = in_group(member) ? groups.at(group_of(member)) : GroupMembers();
      if (group.size >= (request_.group ? 1U : 2U)) {
        info = {.group = job_.snapshot, .group_size = group.size};
        member.snapshot.labels[kGroupMembersLabel] = group.digest;
      }
      const bool waits =
          (in_group(member) && !job_.schedule.empty()) || verifies() || retention_waits_for_repair(member);
      const size_t index = job_.items.size();
      const uint64_t pruned_before = pruned_bytes();
      co_await upload(member, info, waits ? Expiry::none : Expiry::all, /*has_whole_group=*/together >= group.size);
      if ((waits || retention_waits_for_repair(member)) && member.status) deferred_.push_back(index);
      if (member.status && together < group.size) {
        std::string& message = job_.items.back().message;
        message.append(message.empty() ? "" : "; ")
            .append("not all volumes of its group have a snapshot of this instant");
      }
      if (!state_.still_leads() || run_.token().cancelled()) co_return Error(Errc::cancelled);
      CO_TRY(co_await run_.check_remote_url(url_));
      if (member.status.code() == Errc::no_space) {
        co_await make_room();
        CO_TRY(co_await await_freed_space(pruned_bytes() - pruned_before));
      }
      if (member.status.code() != Errc::unavailable) continue;
      // If the remote is down, each further source would wait for its own timeout.
      auto reopened = co_await run_.connect(run_.token());
      if (!reopened) co_return snapshots_.status();
      repository_ = *std::move(reopened);
    }
    co_return Result<void>();
  }

  // What failed jobs and removed backups have left in other chains must not keep the remote full.
  Task<void> make_room() {
    if (std::exchange(has_made_room_, true)) co_return;
    std::vector<Source> sources;
    for (const auto& [key, copy] : state_.copies) {
      if (copy.remote_id == run_.remote.id && copy.prune_pending && !state_.chain_locks.in_use(key))
        sources.push_back(copy.source);
    }
    for (const Source& source : sources) {
      SourceChain chain(run_, *repository_, source);
      const Result<void> freed = co_await chain.make_room();
      if (freed.code() == Errc::unavailable || run_.token().cancelled()) co_return;
    }
  }

  uint64_t pruned_bytes() const {
    const auto found = state_.pruned_bytes.find(job_.request.remote);
    return found == state_.pruned_bytes.end() ? 0 : found->second;
  }

  // A server frees deleted data with a delay, Cairn after 10 s. Until then the next upload would fail too.
  Task<Result<void>> await_freed_space(uint64_t deleted_bytes) {
    if (deleted_bytes < state_.tuning.pack_bytes) co_return Result<void>();
    job_.progress.phase = "waiting for the remote to free space";
    co_return co_await state_.loop.sleep(state_.tuning.tick * 15, run_.token());
  }

  bool retention_waits_for_repair(const Member& member) const {
    const auto copy = state_.copies.find(CopyRecord{.remote_id = run_.remote.id, .source = member.source}.key());
    if (job_.schedule.empty() || copy == state_.copies.end()) return false;
    return copy->second.damaged || !copy->second.verification_error.empty();
  }

  Task<Result<void>> clear_replaced_damage() {
    std::vector<std::string> uploaded;
    for (const JobItem& item : job_.items) {
      if (item.state == "done") uploaded.push_back(item.backup);
    }
    co_return co_await clear_damage(state_, *repository_, run_.remote, std::move(uploaded), IntactBecause::uploaded);
  }

  // A part of a group must not displace the last complete one.
  Task<Result<void>> expire_deferred_sources() {
    std::set<size_t> failed;
    bool remote_is_full = false;
    for (const Member& member : snapshots_.members()) {
      if (member.status.code() == Errc::no_space) remote_is_full = true;
      if (!member.status && member.source.kind == SourceKind::volume) failed.insert(group_of(member));
    }
    failed.erase(0);
    run_.retention.census.reset();  // It may predate the uploads.
    for (const size_t index : deferred_) {
      const Member& member = snapshots_.members().at(index);
      const bool incomplete = failed.contains(group_of(member));
      if (!member.status || (incomplete && !remote_is_full)) continue;
      CO_TRY(co_await expire(index, incomplete ? Expiry::until_last_success : Expiry::all));
      if (member.status.code() == Errc::unavailable) break;
    }
    co_return Result<void>();
  }

  // Only a run without failures has seen all backups that need a configuration.
  Task<Result<void>> expire_configuration() {
    if (job_.schedule.empty() || !state_.driver(SourceKind::configuration)) co_return Result<void>();
    if (!snapshots_.status() || !job_.snapshot_error.empty() || omits_backed_up_source_) co_return Result<void>();
    run_.retention.has_all_kept_snapshots = !run_.retention.has_skipped_removals;
    co_return co_await expire(snapshots_.members().size() - 1, Expiry::all);
  }

  // `index` is that of a member and of its item, which get any error but a cancellation.
  Task<Result<void>> expire(size_t index, Expiry expiry) {
    Member& member = snapshots_.members().at(index);
    SourceChain chain(run_, *repository_, member.source);
    auto removed = co_await chain.remove_expired(expiry);
    if (!state_.still_leads() || run_.token().cancelled()) co_return Error(Errc::cancelled);
    if (removed) co_return removed;
    member.status =
        std::move(removed).error().with_context("the backup is complete, but the removal of older data failed");
    job_.items.at(index).state = "failed";
    job_.items.at(index).message = job_error_text(member.status.error());
    co_return Result<void>();
  }

  Task<Result<void>> upload_configuration() {
    const auto driver = state_.driver(SourceKind::configuration);
    if (!driver) co_return Result<void>();
    Member& member = snapshots_.members().emplace_back();
    member.source = {.kind = SourceKind::configuration, .name = "configuration"};
    // Since an earlier attempt, the URL may have changed, or a source may have got a backup that it must name.
    const CopyRecord* saved = state_.find_copy(run_.remote.id, job_.configuration_backup);
    if (saved != nullptr && saved->has_backup_at(url_) && saved->snapshot_unix_ns >= last_upload_unix_ns_) {
      report(member, job_.configuration_backup);
      co_return Result<void>();
    }
    CO_TRY(require_clock_not_behind(state_.context.environment.wall));
    CO_TRY(const auto taken, co_await (*driver)->snapshot({member.source}, job_.snapshot, {}, run_.token()));
    member.snapshot = taken.at(0);
    if (job_.automatic && job_.schedule.empty()) member.snapshot.labels[kAutomaticConfigurationLabel] = "true";
    BackupInfo info;
    co_await upload(member, info, job_.schedule.empty() ? Expiry::all : Expiry::none);
    // A source that has failed may get its backup in the next attempt, even with an earlier date.
    job_.configuration_backup = snapshots_.status() ? info.id : "";
    co_return co_await run_.save();
  }

  // Tells a standby in another cluster when the next backup is due.
  void label_interval(BackupInfo& info) const {
    uint64_t shortest = UINT64_MAX;
    for (const auto& [name, record] : state_.schedules) {
      const Schedule& schedule = record.schedule;
      if (schedule.remote == job_.request.remote && selects_source(schedule.selection, info.source))
        shortest = std::min(shortest, schedule.interval_seconds);
    }
    if (shortest != UINT64_MAX) info.snapshot.labels[kIntervalLabel] = std::to_string(shortest);
  }

  Task<void> upload(Member& member, BackupInfo& info, Expiry expiry, bool has_whole_group = false) {
    info.source = member.source;
    info.snapshot = member.snapshot;
    info.schedule = job_.schedule;
    const bool may_precede_loss =
        job_.schedule.empty() && member.snapshot.last_loss > (request_.snapshot.empty() ? job_.snapshot_epoch : 0);
    if (may_precede_loss) info.snapshot.labels[kUploadedAfterLossLabel] = "true";
    label_interval(info);
    job_.progress.phase = "backing up " + source_title(member.source);
    SourceChain chain(run_, *repository_, member.source);
    if (has_whole_group) chain.regroup();
    const CopyRecord& copy = chain.copy();
    const uint64_t suspect_before = copy.suspect_sequence;
    member.status = co_await chain.back_up(info, request_.full, expiry);
    last_upload_unix_ns_ = std::max(last_upload_unix_ns_, info.completed_unix_ns);
    report(member, info.id);
    if (member.status && copy.suspect_sequence > suspect_before)
      job_.items.back().message = "its earlier backups on this remote may be damaged; see cairn backup verify";
    if (member.status && may_precede_loss) job_.items.back().message = kUploadedAfterLossWarning;
  }

  // Null unless its verification is due.
  const CopyRecord* find_copy_to_verify(const Source& source) const {
    const ScheduleRecord* record = state_.find_schedule(job_.schedule);
    if (record == nullptr) return nullptr;
    const Duration interval = seconds(static_cast<int64_t>(record->schedule.verify_interval_seconds));
    const auto found = state_.copies.find(CopyRecord{.remote_id = run_.remote.id, .source = source}.key());
    if (found == state_.copies.end() || found->second.backup.empty()) return nullptr;
    if (!found->second.verification_error.empty()) return &found->second;
    if (interval.ns == 0) return nullptr;
    return std::abs(state_.now_unix_ns() - found->second.verified_unix_ns) < interval.ns ? nullptr : &found->second;
  }

  // Each backup reuses the data of the last, so damage that nobody reads would be in all of them.
  Task<void> read_back(Member& member) {
    const ScheduleRecord* record = state_.find_schedule(job_.schedule);
    const auto copy = state_.copies.find(CopyRecord{.remote_id = run_.remote.id, .source = member.source}.key());
    if (record == nullptr || copy == state_.copies.end() || !copy->second.has_backup_at(url_)) co_return;
    member.status = co_await read_back_share(run_, *repository_, copy->second, record->schedule.interval_seconds);
    if (member.status) co_return;
    // Each member has the item with its index.
    JobItem& item = job_.items.at(static_cast<size_t>(&member - snapshots_.members().data()));
    item.state = "failed";
    item.message = job_error_text(member.status.error());
  }

  // False: an outage or a cancellation has left some unverified.
  Task<bool> verify_due_sources() {
    for (Member& member : snapshots_.members()) {
      const CopyRecord* copy = find_copy_to_verify(member.source);
      if (!member.status) continue;
      if (copy == nullptr) {
        co_await read_back(member);
        if (run_.token().cancelled()) co_return false;
        // One pack that keeps failing must not stop the other sources.
        if (member.status.code() == Errc::unavailable && !co_await repository_->list_chains()) co_return false;
        continue;
      }
      // Only a later term sees this record, because the verification's result replaces it.
      const CopyRecord interrupted = with_interrupted_verification(*copy);
      member.status = co_await state_.store.save(interrupted);
      if (!member.status) co_return false;
      member.status = co_await verify_for_job(run_, *repository_, copy->backup);
      if (!member.status) record_unfinished_verification(state_, run_.remote, copy->backup, member.status.error());
      if (member.status.code() == Errc::unavailable || run_.token().cancelled()) co_return false;
    }
    co_return true;
  }

  bool verifies() const {
    const ScheduleRecord* record = state_.find_schedule(job_.schedule);
    return record != nullptr && record->schedule.verify_interval_seconds != 0;
  }

  // Uploads succeed even if a stray object hides the chains, but a new cluster could not find them.
  Task<Result<void>> check_chains_are_listed() {
    if (snapshots_.status().code() == Errc::unavailable) co_return Result<void>();
    const auto chains = co_await repository_->list_chains();
    const bool hidden = prevents_restore(chains.code());
    // A refused upload does not tell whether reads are refused too.
    const bool refused = std::ranges::any_of(snapshots_.members(), [](const Member& member) {
      return member.status.code() != Errc::not_found && prevents_restore(member.status.code());
    });
    if (hidden || refused) (void)co_await find_missing_backups(state_, run_.remote, /*packs=*/false, run_.token());
    if (hidden) co_return chains.error();
    co_return Result<void>();
  }

  void report(const Member& member, const std::string& backup) {
    job_.items.push_back({.kind = job_item_kind(member.source.kind),
                          .name = member.source.name,
                          .backup = backup,
                          .state = member.status ? "done" : "failed",
                          .message = member.status ? "" : job_error_text(member.status.error())});
  }

  JobRun& run_;
  ManagerState& state_;
  JobRecord& job_;
  const BackupRequest request_;
  SnapshotSet snapshots_;
  std::vector<size_t> deferred_;  // the members and items whose retention waits for their group or verification
  std::vector<Member> selected_;  // including those that turn out to have no snapshot
  std::string url_;               // of the remote, when this attempt began
  std::unique_ptr<Repository> repository_;
  bool has_made_room_ = false;
  bool omits_backed_up_source_ = false;
  int64_t last_upload_unix_ns_ = 0;  // also of backups that an earlier attempt has completed
};

}  // namespace

Task<Result<void>> run_job(JobRun& run, BackupRequest /*request*/) {
  CO_TRY(const auto slot, co_await run.begin());
  // The scheduler may have replaced the request while the job was queued.
  BackupJob job(run, *run.job.as<BackupRequest>());
  co_return co_await job.run();
}

Task<Result<void>> discard_backup_job(JobRun& run) {
  ManagerState& state = run.state;
  Work work = run.work();
  work.cancel = state.store.token();
  Result<void> first;
  for (const auto& [kind, driver] : state.drivers) {
    if (kind == SourceKind::configuration) continue;
    if (auto discarded = co_await driver->discard({}, work); first) first = std::move(discarded);
  }
  const auto remote = co_await find_backup_remote(state.context, run.job.request.remote, work.cancel);
  if (!remote) co_return first;
  SnapshotSet selected(state, work.cancel);
  co_await selected.select(run.job.as<BackupRequest>()->selection);
  // A source that is busy or unavailable gets the same cleanup with its next backup.
  for (const SnapshotSet::Member& member : selected.members()) {
    const std::string key = CopyRecord{.remote_id = remote->id, .source = member.source}.key();
    if (!member.status || state.chain_locks.in_use(key)) continue;
    CO_TRY(const auto lock, co_await state.chain_locks.take(key, work.cancel));
    const std::string base = state.copies.contains(key) ? state.copies.at(key).base_snapshot : "";
    (void)co_await release_backup_snapshots(state, member.source, run.job.request.remote, base, run.job.id);
  }
  co_return first;
}

}  // namespace cairn::backup
