#include "backup/jobs/protection_monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "backup/jobs/damage.h"
#include "backup/jobs/group_census.h"
#include "backup/schedules/calendar.h"
#include "base/health_codes.h"

namespace cairn::backup {
namespace {

// Makes one alarm of many cases, and names the first ones.
class BackupAlarmCases {
 public:
  void add(const std::string& text) {
    if (++count_ <= kNamed) text_ += (count_ == 1 ? "" : "; ") + text;
  }
  bool empty() const { return count_ == 0; }
  void raise(std::vector<Alarm>& alarms, Alarm alarm) const {
    if (count_ == 0) return;
    alarm.what += ": " + text_;
    if (count_ > kNamed) alarm.what += fmt::format("; and {} more", count_ - kNamed);
    alarms.push_back(std::move(alarm));
  }

 private:
  static constexpr size_t kNamed = 3;
  size_t count_ = 0;
  std::string text_;
};

void add_schedule_alarms(const ManagerState& state, const std::vector<Protection>& exposed,
                         std::vector<Alarm>& alarms) {
  BackupAlarmCases snapshots;
  BackupAlarmCases backups;
  BackupAlarmCases overdue;
  const int64_t now = state.now_unix_ns();
  for (const auto& [name, record] : state.schedules) {
    if (!record.snapshot_error.empty()) snapshots.add(fmt::format("schedule {} ({})", name, record.snapshot_error));
    if (!record.backup_error.empty()) backups.add(fmt::format("schedule {} ({})", name, record.backup_error));
    if (record.schedule.paused) {
      if (is_overdue(record, record.last_success_unix_ns, now))
        overdue.add(fmt::format("schedule {0} is paused (cairn schedule resume {0})", name));
      continue;
    }
    if (!is_overdue(record, record.last_success_unix_ns, now)) continue;
    const int64_t since = record.last_success_unix_ns != 0 ? record.last_success_unix_ns : record.active_since_unix_ns;
    if (since > now) {
      overdue.add(
          fmt::format("schedule {0} has had no success since the clock went back (cairn schedule run {0})", name));
      continue;
    }
    overdue.add(fmt::format("schedule {} has had no success for {}", name, format_duration(nanoseconds(now - since))));
  }
  // A schedule that is new, or has a new remote, is not late itself.
  const bool has_late_schedule = !overdue.empty();
  for (const Protection& one : exposed) {
    if (!has_late_schedule && one.overdue && one.source.kind != SourceKind::configuration)
      overdue.add(source_title(one.source) + " has no recent backup");
  }
  snapshots.raise(alarms, {.code = health_code::kSnapshotFailed,
                           .what = "scheduled snapshots failed",
                           .danger = "recent changes are in no snapshot or backup",
                           .cure = "remove the cause, then run: cairn schedule run NAME"});
  backups.raise(alarms, {.code = health_code::kBackupFailed,
                         .what = "scheduled backups failed",
                         .danger = "recent changes may have no off-site copy",
                         .cure = "remove the cause, then run: cairn schedule run NAME"});
  overdue.raise(alarms, {.code = health_code::kBackupOverdue,
                         .what = "schedules are overdue",
                         .danger = "a restore would lose more changes than planned",
                         .cure = "look for failed or slow jobs: cairn backup jobs"});
}

std::string unfinished_verification_text(const CopyRecord& copy, const remote::Remote& remote) {
  return fmt::format("a verification did not finish ({}); run cairn backup verify {} --remote {}",
                     copy.verification_error, copy.backup, remote.settings.name);
}

// From the records, because deleted sources have no status.
void describe_copy_warnings(const ManagerState& state, const remote::Remote& remote, const std::vector<Protection>& all,
                            std::vector<std::string>& unverified, std::vector<std::string>& damaged_deleted) {
  std::set<std::pair<SourceKind, Id128>> existing;
  for (const Protection& one : all) existing.emplace(one.source.kind, one.source.id);
  for (const auto& [key, copy] : state.copies) {
    if (copy.remote_id != remote.id || copy.backup.empty()) continue;
    if (!copy.verification_error.empty() && copy.has_backup_at(remote.settings.url))
      unverified.push_back(source_title(copy.source) + ": " + unfinished_verification_text(copy, remote));
    if (existing.contains(std::pair(copy.source.kind, copy.source.id))) continue;
    if (!copy.damaged && copy.has_backup_at(remote.settings.url)) continue;
    damaged_deleted.push_back(fmt::format("remote {} (deleted {}: {}; verify or remove backup {})",
                                          remote.settings.name, source_title(copy.source),
                                          copy.damaged ? copy.last_error : "not found at the new URL", copy.backup));
  }
}

void add_verification_alarm(const std::vector<std::string>& unverified, std::vector<Alarm>& alarms) {
  BackupAlarmCases copies;
  for (const std::string& text : unverified) copies.add(text);
  copies.raise(alarms, {.code = health_code::kBackupUnverified,
                        .what = "backups could not be verified",
                        .danger = "they may be unreadable, and none of them expires",
                        .cure = "remove the cause, then verify each source's newest backup, or run its schedule"});
}

void add_remote_alarm(const ManagerState& state, const std::vector<std::string>& damaged_deleted,
                      std::vector<Alarm>& alarms) {
  BackupAlarmCases remotes;
  for (const auto& [name, check] : state.remote_checks) {
    if (!check.error.empty()) remotes.add(fmt::format("remote {} ({})", name, check.error));
  }
  for (const std::string& text : damaged_deleted) remotes.add(text);
  remotes.raise(alarms, {.code = health_code::kBackupRemoteFailed,
                         .what = "the last check or job failed",
                         .danger = "a restore from there may fail, or give older data",
                         .cure = "remove the cause, then run: cairn backup create --all --remote NAME. Only if the "
                                 "remote is lost for good, first run: cairn remote set NAME --url NEW_URL --init"});
}

void add_remote_errors(const ManagerState& state, const std::vector<remote::Remote>& remotes, Protection& one) {
  for (const remote::Remote& remote : remotes) {
    const auto check = state.remote_checks.find(remote.settings.name);
    if (check == state.remote_checks.end()) continue;
    const std::string& error = check->second.error;
    if (error.empty()) continue;
    const auto copy = state.copies.find(CopyRecord{.remote_id = remote.id, .source = one.source}.key());
    const bool has_copy = copy != state.copies.end();
    if (!one.backup.empty() && !has_copy) continue;
    one.failing = true;
    // A failed job gives its error both to the remote and to the copy, whose errors are shown already.
    if (one.last_error == error || (has_copy && copy->second.verification_error == error)) continue;
    one.last_error += fmt::format("{}remote {}: {}", one.last_error.empty() ? "" : "; ", remote.settings.name, error);
  }
}

// The sources for which a restore of everything would mix instants or pass over a backup.
class IncompleteGroups {
 public:
  IncompleteGroups(const ManagerState& state, const std::vector<remote::Remote>& remotes) {
    for (const remote::Remote& remote : remotes) {
      GroupCensus census;
      std::vector<BackupInfo> newest;
      for (const auto& [key, copy] : state.copies) {
        if (copy.group.empty() || copy.remote_id != remote.id || !copy.has_backup_at(remote.settings.url)) continue;
        newest.push_back(newest_backup_on_record(copy));
        census.add(newest.back());
      }
      for (const BackupInfo& info : newest) {
        if (census.lacks_members(info)) remotes_[info.source.id].insert(remote.settings.name);
      }
    }
    for (const auto& [id, job] : state.jobs) {
      const auto* request = job.as<BackupRequest>();
      if (request != nullptr && !job.finished() && job.attempts > 0)
        uploads_.emplace_back(job.request.remote, request->selection);
    }
  }

  // Backups may be older than the group, or belong to other groups, so only their instants count here.
  void compare_instants(const ManagerState& state, const remote::Remote& remote, const Selection& group,
                        const std::vector<Source>& volumes) {
    std::set<int64_t> instants;  // 0: no backup
    std::vector<Id128> copied;
    std::map<std::string, int64_t> removed;
    for (const std::string& name : group.volumes) removed[name] = 0;
    for (const Source& volume : volumes) {
      if (!selects_source(group, volume)) continue;
      removed.erase(volume.name);
      const auto copy = state.copies.find(CopyRecord{.remote_id = remote.id, .source = volume}.key());
      const bool has_backup = copy != state.copies.end() && copy->second.has_backup_at(remote.settings.url);
      instants.insert(has_backup ? copy->second.snapshot_unix_ns : 0);
      if (has_backup) copied.push_back(volume.id);
    }
    for (const auto& [key, copy] : state.copies) {
      if (removed.empty()) break;
      const auto found = removed.find(copy.source.name);
      if (found != removed.end() && copy.source.kind == SourceKind::volume && copy.remote_id == remote.id &&
          copy.has_backup_at(remote.settings.url))
        found->second = std::max(found->second, copy.snapshot_unix_ns);
    }
    for (const auto& [name, instant] : removed) instants.insert(instant);
    if (instants.size() < 2) return;
    for (const Id128 id : copied) remotes_[id].insert(remote.settings.name);
  }

  void mark(const ManagerState& state, Protection& one) const {
    if (!remotes_.contains(one.source.id)) return;
    for (const std::string& remote : remotes_.at(one.source.id)) {
      // Older manual backups on another remote are not the copy that the status describes.
      const auto uploads_there = [&](const std::string& name) {
        return state.schedules.at(name).schedule.remote == remote;
      };
      if (remote != one.remote && std::ranges::none_of(one.schedules, uploads_there)) continue;
      // A job uploads a group's volumes one after another.
      const auto covers = [&](const auto& upload) {
        return upload.first == remote && selects_source(upload.second, one.source);
      };
      if (std::ranges::any_of(uploads_, covers)) continue;
      one.group_incomplete = true;
      if (one.last_error.empty())
        one.last_error = fmt::format(
            "its group is incomplete on remote {}, so restore --all may lack a volume, or give older data or mixed "
            "instants; incomplete groups may not expire",
            remote);
    }
  }

 private:
  std::map<Id128, std::set<std::string>> remotes_;          // by source
  std::vector<std::pair<std::string, Selection>> uploads_;  // with their remotes
};

}  // namespace

Task<Result<std::vector<remote::Remote>>> ProtectionMonitor::backup_remotes() {
  remote::Registry registry(state_.context.client);
  CO_TRY(auto remotes, co_await registry.list({.cancel = state_.store.token()}));
  std::erase_if(remotes, [](const remote::Remote& remote) { return remote.sealing_key.empty(); });
  co_return remotes;
}

Task<Result<std::vector<Protection>>> ProtectionMonitor::survey(std::vector<remote::Remote> remotes) {
  std::vector<Protection> all;
  std::vector<Protection> exposed;
  for (const auto& [kind, driver] : state_.drivers) {
    CO_TRY(const auto sources, co_await driver->list(state_.store.token()));
    IncompleteGroups incomplete(state_, remotes);
    for (const auto& [name, record] : state_.schedules) {
      if (kind != SourceKind::volume || !record.schedule.group) continue;
      for (const remote::Remote& remote : remotes)
        incomplete.compare_instants(state_, remote, record.schedule.selection, sources);
    }
    for (const Source& source : sources) {
      Protection& found = all.emplace_back(assess(source, remotes));
      incomplete.mark(state_, found);
      add_remote_errors(state_, remotes, found);
      const bool newer = state_.newer_backups.contains(found.backup);
      if (!remotes.empty() &&
          (found.backup.empty() || found.overdue || found.damaged || found.group_incomplete || newer))
        exposed.push_back(found);
      // A sleep, unlike a yield, lets the reactor poll for I/O.
      if (all.size() % 128 == 0) CO_TRY(co_await state_.loop.sleep(microseconds(50), state_.store.token()));
    }
  }
  clear();
  exposed_ = std::move(exposed);
  for (const remote::Remote& remote : remotes)
    describe_copy_warnings(state_, remote, all, unverified_, damaged_deleted_);
  co_return all;
}

Protection ProtectionMonitor::assess(const Source& source, const std::vector<remote::Remote>& remotes) const {
  Protection result{.source = source};
  std::map<std::string, int64_t> copy_times;  // by remote
  std::set<std::string> emptied;              // the remotes from which its last backup was removed
  for (const remote::Remote& remote : remotes) {
    const auto found = state_.copies.find(CopyRecord{.remote_id = remote.id, .source = source}.key());
    if (found == state_.copies.end()) continue;
    const CopyRecord& copy = found->second;
    if (!copy.last_error.empty()) result.last_error = copy.last_error;
    if (copy.backup.empty() && !copy.url.empty()) emptied.insert(remote.settings.name);
    if (!copy.has_backup_at(remote.settings.url)) continue;
    if (!copy.verification_error.empty())
      result.last_error += (result.last_error.empty() ? "" : "; ") + unfinished_verification_text(copy, remote);
    result.failing = result.failing || !copy.verification_error.empty();
    copy_times[remote.settings.name] = copy.snapshot_unix_ns;
    result.damaged = result.damaged || copy.damaged;
    if (state_.outdated_configurations.contains(copy.backup)) {
      result.overdue = true;
      if (result.last_error.empty())
        result.last_error = fmt::format("its backup on remote {} may lack replication settings", remote.settings.name);
    }
    if (copy.snapshot_unix_ns < result.snapshot_unix_ns) continue;
    result.remote = remote.settings.name;
    result.backup = copy.backup;
    result.snapshot_unix_ns = copy.snapshot_unix_ns;
    result.verified_unix_ns = copy.verified_unix_ns;
  }
  for (const auto& [name, record] : state_.schedules) {
    const Schedule& schedule = record.schedule;
    const bool uploads = !schedule.remote.empty();
    if (!(source.kind == SourceKind::configuration ? uploads : selects_source(schedule.selection, source))) continue;
    result.schedules.push_back(name);
    if (!uploads) continue;
    const int64_t copied = copy_times[schedule.remote];
    if (emptied.contains(schedule.remote)) result.overdue = true;
    // A new source is not late before its schedule is.
    if (is_overdue(record, copied != 0 ? copied : record.last_success_unix_ns, state_.now_unix_ns()))
      result.overdue = true;
    // Another remote for the schedule makes no copy younger.
    if (copied == 0 && result.snapshot_unix_ns != 0 &&
        is_overdue(record, result.snapshot_unix_ns, state_.now_unix_ns()))
      result.overdue = true;
    // The snapshots of a run by hand are no older than the run.
    const bool lacks_last_run = copied < (record.has_manual_run ? record.last_run_unix_ns : record.last_slot_unix_ns);
    if (!record.last_error().empty() && (lacks_last_run || !result.last_error.empty())) result.failing = true;
    if (result.last_error.empty() && lacks_last_run) result.last_error = record.last_error();
  }
  return result;
}

std::vector<Alarm> ProtectionMonitor::alarms() const {
  std::vector<Alarm> alarms;
  add_schedule_alarms(state_, exposed_, alarms);
  BackupAlarmCases newer;
  BackupAlarmCases damaged;
  BackupAlarmCases unprotected;
  BackupAlarmCases groups;
  BackupAlarmCases standbys;
  for (const Protection& protection : exposed_) {
    if (state_.newer_backups.contains(protection.backup))
      newer.add(fmt::format("{} ({})", source_title(protection.source), protection.backup));
    if (protection.group_incomplete) groups.add(source_title(protection.source));
    if (protection.damaged) damaged.add(source_title(protection.source));
    if (protection.backup.empty()) unprotected.add(source_title(protection.source));
  }
  for (const auto& [id, job] : state_.jobs) {
    const auto* request = job.as<RestoreRequest>();
    if (request == nullptr || !request->standby || !job.staged || job.cancelling || job.error == Errc::ok) continue;
    standbys.add(fmt::format("{} ({})", request->target.name, job.error_message));
  }
  newer.raise(alarms, {.code = health_code::kBackupNewer,
                       .what = "backups are newer than the recovered cluster",
                       .danger = "their backups have stopped, because restores would prefer rolled-back data",
                       .cure = "first restore what you need: cairn backup restore; then accept the cluster's state: "
                               "cairn backup create --all --remote NAME --accept-rollback"});
  const bool outdated =
      !state_.outdated_configurations.empty() && std::ranges::any_of(state_.copies, [this](const auto& entry) {
        return state_.outdated_configurations.contains(entry.second.backup);
      });
  if (outdated) {
    alarms.push_back({.code = health_code::kConfigurationOutdated,
                      .what = "the backup of the configuration may lack replication settings",
                      .danger = "a restore would pull old objects, or none",
                      .cure = "see cairn backup status, then run: cairn backup create --configuration --remote NAME"});
  }
  damaged.raise(alarms, {.code = health_code::kBackupDamaged,
                         .what = "backups are damaged or missing",
                         .danger = "they cannot be restored completely",
                         .cure = "check the remote's storage, then back up again, each volume with its whole group: "
                                 "cairn backup create"});
  groups.raise(alarms, {.code = health_code::kBackupGroupIncomplete,
                        .what = "the newest backups of a group are not of one instant",
                        .danger = "a restore would give older data, or mix instants",
                        .cure = "see cairn backup status; back up all volumes of the group in one job, and separately "
                                "any that has left it"});
  standbys.raise(alarms, {.code = health_code::kStandbyFailed,
                          .what = "standbys cannot apply new backups",
                          .danger = "a promotion would give old data, or fail",
                          .cure = "remove the cause, or cancel the standby; see cairn backup jobs"});
  unprotected.raise(alarms,
                    {.code = health_code::kNoOffsiteCopy,
                     .what = "some data has no off-site copy",
                     .danger = "it would be lost with the cluster",
                     .cure = "see cairn backup status, and run or add a schedule for it: cairn schedule --help"});
  add_verification_alarm(unverified_, alarms);
  add_remote_alarm(state_, damaged_deleted_, alarms);
  return alarms;
}

std::string ProtectionMonitor::metrics(const JobQueue::Counters& counters) const {
  std::string text;
  std::string_view name;
  const auto family = [&](std::string_view next, std::string_view help) {
    name = next;
    text += fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n", name, help, name.ends_with("_total") ? "counter" : "gauge");
  };
  const auto plain = [&](auto value) { text += fmt::format("{} {}\n", name, value); };
  const auto labelled = [&](std::string_view label, std::string_view label_value, auto value) {
    text += fmt::format("{}{{{}=\"{}\"}} {}\n", name, label, label_value, value);
  };

  family("cairn_backup_jobs_total", "Finished jobs.");
  for (const auto& [labels, count] : counters.finished) {
    text += fmt::format("{}{{type=\"{}\",result=\"{}\"}} {}\n", name, labels.first, labels.second, count);
  }
  family("cairn_backup_jobs_running", "Running jobs.");
  plain(std::ranges::count_if(state_.jobs, [](const auto& entry) { return entry.second.state == JobState::running; }));
  family("cairn_backup_read_bytes_total", "Bytes read from volumes and file systems.");
  plain(counters.read_bytes);
  family("cairn_backup_transferred_bytes_total", "Bytes sent to or received from a remote.");
  for (const auto& [remote, bytes] : counters.transferred_bytes) labelled("remote", remote, bytes);
  family("cairn_backup_pruned_bytes_total", "Bytes deleted from a remote.");
  for (const auto& [remote, bytes] : state_.pruned_bytes) labelled("remote", remote, bytes);
  family("cairn_backup_unprotected_sources", "Sources without a backup.");
  for (const auto& [kind, driver] : state_.drivers) {
    const auto lacks_copy = [&](const Protection& found) { return found.source.kind == kind && found.backup.empty(); };
    labelled("kind", job_item_kind(kind), std::ranges::count_if(exposed_, lacks_copy));
  }
  family("cairn_backup_overdue_sources", "Sources whose scheduled backup is late.");
  plain(std::ranges::count_if(exposed_, &Protection::overdue));
  family("cairn_backup_damaged_sources", "Sources with a damaged backup.");
  plain(std::ranges::count_if(exposed_, &Protection::damaged));
  family("cairn_schedule_last_success_timestamp_seconds", "Unix time of a schedule's last success, or 0.");
  for (const auto& [schedule, record] : state_.schedules) {
    labelled("schedule", schedule, record.last_success_unix_ns / seconds(1).ns);
  }
  return text;
}

}  // namespace cairn::backup
