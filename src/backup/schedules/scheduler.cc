#include "backup/schedules/scheduler.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "backup/schedules/calendar.h"
#include "backup/schedules/snapshot_set.h"
#include "base/printable.h"

namespace cairn::backup {
namespace {

constexpr size_t kMaxSchedules = 1000;

JobRecord job_of_schedule(const Schedule& schedule) {
  JobRecord job;
  job.request = {.remote = schedule.remote,
                 .what = BackupRequest{.selection = schedule.selection, .group = schedule.group}};
  job.schedule = schedule.name;
  return job;
}

// A removed schedule of the same name may have left a snapshot of the current slot, which has old data. Returns a time
// that gives the first run an unused name, or 0 if the slot's name is unused.
Task<int64_t> find_substitute_slot(ManagerState& state, Schedule schedule) {
  const int64_t current = schedule_slot(schedule, state.now_unix_ns());
  for (int64_t slot = current;; slot = std::max(slot + seconds(1).ns, state.now_unix_ns())) {
    SnapshotSet existing(state, state.store.token());
    co_await existing.select(schedule.selection);
    co_await existing.find(scheduled_snapshot_name(schedule.name, slot), schedule.name);
    const auto has_snapshot = [](const SnapshotSet::Member& member) { return member.status.has_value(); };
    if (std::ranges::none_of(existing.members(), has_snapshot)) co_return slot == current ? 0 : slot;
  }
}

uint32_t random_name_tag(ManagerState& state) {
  return static_cast<uint32_t>(1 + state.context.environment.secrets.below(0xffffff));
}

// Whether a removed schedule of the same name has left snapshots of slots that are still to come.
Task<bool> has_future_snapshots(ManagerState& state, Schedule schedule) {
  SnapshotSet existing(state, state.store.token());
  co_await existing.select(schedule.selection);
  const auto is_future = [&](const Snapshot& one) {
    return one.name.starts_with(schedule.name + "-") && one.created_unix_ns > state.now_unix_ns();
  };
  for (const SnapshotSet::Member& member : existing.members()) {
    if (!member.status) continue;
    co_await state.loop.yield();
    const auto all = co_await state.drivers.at(member.source.kind)->snapshots(member.source, state.store.token());
    if (all && std::ranges::any_of(*all, is_future)) co_return true;
  }
  co_return false;
}

}  // namespace

Result<ScheduleRecord*> Scheduler::find(const std::string& name) {
  if (ScheduleRecord* record = state_.find_schedule(name)) return record;
  return Error(Errc::not_found,
               fmt::format("there is no schedule {}; cairn schedule list shows them", printable(name)));
}

Task<Result<void>> Scheduler::check(const Schedule& schedule, Selection new_names) {
  CO_TRY(validate_schedule(schedule));
  CO_TRY(JobQueue::check_size(job_of_schedule(schedule).request));
  // A restored schedule is paused, and may come back before what it names.
  if (schedule.paused) co_return Result<void>();
  if (!schedule.remote.empty()) {
    CO_TRY(co_await find_backup_remote(state_.context, schedule.remote, state_.store.token()));
  }
  const ScheduleRecord* old = state_.find_schedule(schedule.name);
  if (schedule.group && (old == nullptr || !old->schedule.group || old->schedule.selection != schedule.selection)) {
    SnapshotSet group(state_, state_.store.token());
    co_await group.select(schedule.selection);
    CO_TRY(group.check_group_size());
  }
  SnapshotSet named(state_, state_.store.token());
  co_await named.select({.volumes = new_names.volumes, .file_systems = new_names.file_systems});
  co_return named.status();
}

Task<Result<void>> Scheduler::create(Schedule schedule) {
  if (state_.schedules.contains(schedule.name)) {
    co_return Error(Errc::already_exists, fmt::format("schedule {} already exists", schedule.name));
  }
  if (state_.schedules.size() >= kMaxSchedules) {
    co_return Error(Errc::too_large, fmt::format("the limit is {} schedules: select sources by label", kMaxSchedules));
  }
  CO_TRY(co_await check(schedule, schedule.selection));
  const int64_t first_slot = co_await find_substitute_slot(state_, schedule);
  const bool needs_tag = co_await has_future_snapshots(state_, schedule);
  const int64_t now = state_.now_unix_ns();
  const ScheduleRecord record{.schedule = schedule,
                              .revision = now,
                              .first_revision = now,
                              .active_since_unix_ns = now,
                              .last_slot_unix_ns = first_slot,
                              .slot_epoch = state_.context.client.epoch(),
                              .name_tag = needs_tag ? random_name_tag(state_) : 0};
  CO_TRY(co_await state_.store.save(record));
  state_.schedules.emplace(schedule.name, record);
  tick();
  co_return Result<void>();
}

Task<Result<void>> Scheduler::update(Schedule schedule) {
  CO_TRY(ScheduleRecord* const record, find(schedule.name));
  const Schedule old = record->schedule;
  Selection added = schedule.selection;
  for (const std::string& name : old.selection.volumes) std::erase(added.volumes, name);
  for (const std::string& name : old.selection.file_systems) std::erase(added.file_systems, name);
  CO_TRY(co_await check(schedule, added));

  // Off-site copies have aged during the pause.
  const bool starts_anew = old.paused && !schedule.paused && schedule.remote.empty();
  if (starts_anew || old.remote != schedule.remote) record->active_since_unix_ns = state_.now_unix_ns();
  if (old.remote != schedule.remote) record->last_success_unix_ns = 0;
  // With another remote, the failed run is repeated there.
  if (schedule.remote.empty()) record->backup_error.clear();
  record->retries = 0;
  // A tool that keeps applying the same settings must not stop retention.
  const auto encoded = [](const Schedule& one) { return encode_manager_record(ScheduleRecord{.schedule = one}); };
  if (schedule.paused || encoded(schedule) != encoded(old)) ++record->revision;
  record->schedule = std::move(schedule);
  co_return co_await state_.store.save(*record);
}

Task<Result<void>> Scheduler::remove(std::string name) {
  CO_TRY(const ScheduleRecord* const record, find(name));
  const std::string key = record->key();
  state_.schedules.erase(name);
  co_return co_await state_.store.write({FencedStore::erase(key)});
}

Task<Result<Job>> Scheduler::run_now(std::string name) {
  CO_TRY(ScheduleRecord* const record, find(name));
  record->has_manual_run = true;
  JobRecord job = job_of_schedule(record->schedule);
  job.schedule_revision = record->revision;
  // The suffix keeps it from reusing an earlier snapshot of the same second.
  job.snapshot = scheduled_snapshot_name(name, state_.now_unix_ns(), random_name_tag(state_));
  co_return co_await queue_.add(std::move(job));
}

std::vector<ScheduleStatus> Scheduler::statuses() const {
  std::vector<ScheduleStatus> all;
  all.reserve(state_.schedules.size());
  const Result<void> may_run = require_clock_not_behind(state_.context.environment.wall);
  const int64_t now = state_.now_unix_ns();
  for (const auto& [name, record] : state_.schedules) {
    all.push_back({.schedule = record.schedule,
                   .last_run_unix_ns = record.last_run_unix_ns,
                   .last_success_unix_ns = record.last_success_unix_ns,
                   .next_run_unix_ns = record.schedule.paused ? 0 : std::max(now, next_schedule_slot(record, now)),
                   .last_error = may_run ? record.last_error() : job_error_text(may_run.error())});
  }
  return all;
}

// A short outage must not cost a daily schedule a whole day.
bool Scheduler::is_retry_due(const ScheduleRecord& record) const {
  const Duration first = record.snapshot_error.empty() ? state_.tuning.retry_timeout * 5 : state_.tuning.tick * 10;
  const Duration pause = first * (int64_t{1} << std::min(record.retries, 10U));
  if (record.last_error().empty() || std::abs(state_.now_unix_ns() - record.last_run_unix_ns) < pause.ns) return false;
  return !record.snapshot_error.empty() || std::ranges::none_of(state_.jobs, [&](const auto& entry) {
    return !entry.second.finished() && entry.second.schedule == record.schedule.name;
  });
}

void Scheduler::tick() {
  if (!require_clock_not_behind(state_.context.environment.wall)) return;
  const int64_t now = state_.now_unix_ns();
  for (const auto& [name, record] : state_.schedules) {
    if (running_.contains(name)) continue;
    const int64_t slot = next_schedule_slot(record, now);
    if (record.schedule.paused) {
      if (record.last_run_unix_ns != 0 && slot < record.last_slot_unix_ns) scope_.spawn(&Scheduler::rewind, this, name);
    } else if (slot <= now) {
      const bool is_first = record.last_run_unix_ns == 0;
      scope_.spawn(&Scheduler::run, this, record.schedule, is_first ? std::max(slot, record.last_slot_unix_ns) : slot);
    } else if (is_retry_due(record)) {
      scope_.spawn(&Scheduler::run, this, record.schedule, record.has_manual_run ? now : record.last_slot_unix_ns);
    }
  }
}

// A slot that ran while the clock was ahead is due again at its real time.
Task<void> Scheduler::rewind(std::string name) {
  ScheduleRecord* const record = state_.find_schedule(name);
  if (record == nullptr) co_return;
  record->last_slot_unix_ns = 0;
  ++record->name_tag;
  (void)co_await state_.store.save(*record);
}

Task<void> Scheduler::run(Schedule schedule, int64_t slot_unix_ns) {
  running_.insert(schedule.name);
  // After an error the slot is still due.
  (void)co_await run_slot(schedule, slot_unix_ns);
  running_.erase(schedule.name);
}

Task<Result<void>> Scheduler::run_slot(const Schedule& schedule, int64_t slot_unix_ns) {
  CO_TRY(ScheduleRecord * record, find(schedule.name));
  const int64_t revision = record->revision;
  CO_TRY(co_await state_.store.confirm());
  CO_TRY(record, find(schedule.name));
  const uint32_t tag = record->name_tag + (slot_unix_ns < record->last_slot_unix_ns ? 1 : 0);
  const std::string name = scheduled_snapshot_name(schedule.name, slot_unix_ns, tag);
  const uint64_t epoch = record->last_slot_unix_ns == slot_unix_ns ? record->slot_epoch : state_.context.client.epoch();
  SnapshotSet snapshots(state_, state_.store.token());
  co_await snapshots.select(schedule.selection);
  co_await snapshots.take(name, {{SnapshotSet::kScheduleLabel, schedule.name}}, schedule.group);
  if (!state_.still_leads()) co_return FencedStore::not_leading();
  Result<void> status = snapshots.status();

  CO_TRY(record, find(schedule.name));
  if (record->schedule.remote != schedule.remote || !record->has_had(revision)) co_return Error(Errc::cancelled);
  if (!schedule.remote.empty()) {
    JobRecord job = job_of_schedule(schedule);
    job.automatic = true;
    job.snapshot = name;
    job.schedule_revision = revision;
    job.snapshot_epoch = epoch;
    if (!status) job.snapshot_error = job_error_text(status.error());
    CO_TRY(co_await queue_.add_scheduled(std::move(job)));
  }
  if (auto pruned = co_await snapshots.prune(schedule.name); status) status = std::move(pruned);
  if (!state_.still_leads()) co_return FencedStore::not_leading();

  CO_TRY(record, find(schedule.name));
  if (!record->has_had(revision)) co_return Error(Errc::cancelled);
  if (record->last_slot_unix_ns != slot_unix_ns) record->has_manual_run = false;
  record->retries = record->last_slot_unix_ns == slot_unix_ns ? record->retries + 1 : 0;
  record->last_slot_unix_ns = slot_unix_ns;
  record->slot_epoch = epoch;
  record->name_tag = tag;
  record->last_run_unix_ns = state_.now_unix_ns();
  record->snapshot_error = status ? "" : job_error_text(status.error());
  if (status && record->schedule.remote.empty()) record->last_success_unix_ns = record->last_run_unix_ns;
  co_return co_await state_.store.save(*record);
}

}  // namespace cairn::backup
