#include "backup/schedules/snapshot_set.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "backup/schedules/calendar.h"
#include "base/log.h"
#include "reactor/parallel.h"

namespace cairn::backup {
namespace {

constexpr size_t kParallelFileSnapshots = 256;

}  // namespace

bool snapshot_has_label(const Snapshot& snapshot, const std::string& name, const std::string& value) {
  const auto found = snapshot.labels.find(name);
  return found != snapshot.labels.end() && found->second == value;
}

std::string member_key(const Source& source) { return source.id.is_zero() ? source.name : source.id.to_string(); }

Task<void> SnapshotSet::select(Selection selection) {
  std::vector<Source> unselected;
  for (const SourceKind kind : {SourceKind::volume, SourceKind::file_system}) {
    const auto& names = kind == SourceKind::volume ? selection.volumes : selection.file_systems;
    if (names.empty() && selection.labels.empty() && !selection.all) continue;
    Result<std::vector<Source>> sources;
    if (state_.drivers.contains(kind)) sources = co_await state_.drivers.at(kind)->list(cancel_);
    if (!sources) {
      members_.push_back({.source = {.kind = kind, .name = "*"}, .status = sources.error()});
      continue;
    }
    std::set<std::string> missing(names.begin(), names.end());
    for (Source& source : *sources) {
      missing.erase(source.name);
      if (selects_source(selection, source)) {
        members_.push_back({.source = std::move(source)});
      } else if (kind == SourceKind::volume) {
        unselected.push_back(std::move(source));
      }
    }
    for (const std::string& name : missing) {
      members_.push_back({.source = {.kind = kind, .name = name},
                          .status = Error(Errc::not_found, "it does not exist; correct the selection")});
    }
  }
  labels_match_nothing_ = members_.empty() && !selection.labels.empty() && !selection.all;
  find_groups(unselected);
}

// A restore takes each volume's newest backup, so every job must keep the groups of all schedules together.
void SnapshotSet::find_groups(const std::vector<Source>& unselected) {
  size_t number = 0;
  for (const auto& [name, record] : state_.schedules) {
    if (!record.schedule.group) continue;
    ++number;
    const Selection& grouped = record.schedule.selection;
    // A volume that the schedule names belongs to the group even if it no longer exists.
    std::set<std::string> missing(grouped.volumes.begin(), grouped.volumes.end());
    std::set<std::string>& left_out = left_out_[number];
    for (const Source& source : unselected) {
      missing.erase(source.name);
      if (selects_source(grouped, source)) left_out.insert(member_key(source));
    }
    std::set<size_t> overlapping;
    for (Member& member : members_) {
      if (member.source.kind != SourceKind::volume || !selects_source(grouped, member.source)) continue;
      missing.erase(member.source.name);
      overlapping.insert(std::exchange(member.group, number));
    }
    left_out.merge(missing);
    overlapping.erase(0);
    for (const size_t other : overlapping) left_out.merge(left_out_[other]);
    for (Member& member : members_) {
      if (overlapping.contains(member.group)) member.group = number;
    }
  }
}

// A volume cannot join a group's snapshot that an earlier attempt has taken. It waits for the next run.
Task<void> SnapshotSet::drop_late_volumes(std::string name, ResourceLabels labels) {
  std::set<Id128> late;
  bool taken = false;
  for (const Member& member : members_) {
    if (!member.status || member.source.kind != SourceKind::volume) continue;
    // Without a yield, so that the snapshot cannot appear halfway through.
    const auto all = co_await state_.drivers.at(SourceKind::volume)->snapshots(member.source, cancel_);
    if (!all) co_return;
    const auto found = std::ranges::find(*all, name, &Snapshot::name);
    if (found == all->end()) {
      late.insert(member.source.id);
    } else if (found->labels == labels) {
      taken = true;
    }
  }
  if (taken) std::erase_if(members_, [&](const Member& member) { return late.contains(member.source.id); });
}

Task<void> SnapshotSet::take(std::string name, ResourceLabels labels, bool group) {
  if (group) co_await drop_late_volumes(name, labels);
  std::map<size_t, std::vector<Member*>> groups;
  std::vector<Member*> separate;
  for (Member& member : members_) {
    const size_t number = group && member.source.kind == SourceKind::volume ? 1 : member.group;
    if (member.status) (number != 0 ? groups[number] : separate).push_back(&member);
  }
  for (const auto& [number, together] : groups) {
    co_await take_together(together, name, labels);
    const bool outgrown = together.size() > kMaxGroupVolumes && together[0]->status.code() == Errc::too_large;
    if ((group && !outgrown) || together.size() == 1 || together[0]->status || cancel_.cancelled()) continue;
    group_is_split_ = group_is_split_ || group;
    // Neither the size of a group, nor a broken volume of one that the job has not asked for, may leave all without a
    // backup.
    LOG(warn, "snapshot {} is taken of each volume separately, because their group has failed: {}", name,
        together[0]->status.error().to_string());
    for (Member* member : together) member->status = {};
    separate.insert(separate.end(), together.begin(), together.end());
  }
  std::vector<Member*> file_systems;
  for (Member* member : separate) {
    if (member->source.kind == SourceKind::file_system) {
      file_systems.push_back(member);
    } else {
      co_await take_together({member}, name, labels);
    }
  }
  // Each waits for its writes in flight, which takes seconds.
  const auto take_one = [&](size_t i) { return take_alone(file_systems[i], name, labels); };
  (void)co_await in_parallel(state_.loop, file_systems.size(), take_one, kParallelFileSnapshots);
}

// The member gets the error, so that the others go on.
Task<Result<void>> SnapshotSet::take_alone(Member* member, std::string name, ResourceLabels labels) {
  co_await take_together({member}, std::move(name), std::move(labels));
  co_return Result<void>();
}

Task<void> SnapshotSet::take_together(std::vector<Member*> members, std::string name, ResourceLabels labels) {
  std::vector<Source> sources;
  sources.reserve(members.size());
  for (const Member* member : members) sources.push_back(member->source);
  Result<std::vector<Snapshot>> taken = Error(Errc::cancelled);
  if (const auto clock = require_clock_not_behind(state_.context.environment.wall); !clock) {
    taken = clock.error();
  } else if (!cancel_.cancelled()) {
    taken = co_await state_.drivers.at(sources[0].kind)->snapshot(sources, name, labels, cancel_);
  }
  if (taken.code() == Errc::too_large && labels.contains(kScheduleLabel)) {
    // At the limit of snapshots, a shorter retention cannot wait for a success.
    for (const Member* member : members) {
      co_await state_.loop.yield();
      if (!cancel_.cancelled()) (void)co_await prune_source(*member, labels.at(kScheduleLabel));
    }
    if (!cancel_.cancelled())
      taken = co_await state_.drivers.at(sources[0].kind)->snapshot(sources, name, labels, cancel_);
  }
  ASSERT(!taken || taken->size() == members.size());
  for (size_t i = 0; i < members.size(); ++i) {
    if (taken) {
      members[i]->snapshot = std::move((*taken)[i]);
    } else {
      members[i]->status = taken.error();
    }
  }
}

Task<void> SnapshotSet::find(std::string name, std::string schedule) {
  for (Member& member : members_) {
    if (!member.status) continue;
    co_await state_.loop.yield();
    const auto all = co_await state_.drivers.at(member.source.kind)->snapshots(member.source, cancel_);
    if (!all) {
      member.status = all.error();
    } else if (const auto found = std::ranges::find(*all, name, &Snapshot::name); found != all->end()) {
      member.snapshot = *found;
    } else if (schedule.empty()) {
      member.status = Error(Errc::not_found, fmt::format("it has no snapshot {}", name));
    }
  }
  if (schedule.empty()) co_return;
  std::erase_if(members_, [&](const Member& member) {
    return member.status && !snapshot_has_label(member.snapshot, kScheduleLabel, schedule);
  });
}

Task<Result<void>> SnapshotSet::prune(std::string schedule) {
  Result<void> first;
  for (const Member& member : members_) {
    if (cancel_.cancelled()) co_return Error(cancel_.reason());
    if (!member.status) continue;
    co_await state_.loop.yield();
    auto pruned = co_await prune_source(member, schedule);
    if (first && !pruned && pruned.code() != Errc::not_found) {
      first = std::move(pruned).error().with_context("removing old snapshots of " + source_title(member.source));
    }
  }
  co_return first;
}

Task<Result<void>> SnapshotSet::prune_source(const Member& member, std::string schedule) {
  Driver& driver = *state_.drivers.at(member.source.kind);
  CO_TRY(auto own, co_await driver.snapshots(member.source, cancel_));
  std::erase_if(own, [&](const Snapshot& snapshot) { return !snapshot_has_label(snapshot, kScheduleLabel, schedule); });
  std::ranges::reverse(own);
  std::vector<int64_t> times(own.size());
  std::ranges::transform(own, times.begin(), &Snapshot::created_unix_ns);

  const ScheduleRecord* record = state_.find_schedule(schedule);
  if (record == nullptr || is_date_uncertain(state_.context.environment.wall)) co_return Result<void>();
  // It may have changed since the run began.
  if (!selects_source(record->schedule.selection, member.source)) co_return Result<void>();
  std::vector<bool> kept = apply_retention(record->schedule.keep, times);
  const std::vector<size_t> by_date = order_by_date(times, state_.now_unix_ns());
  times.clear();
  for (const size_t i : by_date) times.push_back(own[i].created_unix_ns);
  const std::vector<bool> kept_by_date = apply_retention(record->schedule.keep, times);
  for (size_t i = 0; i < by_date.size(); ++i) {
    if (kept_by_date[i]) kept[by_date[i]] = true;
  }
  for (size_t i = 0; i < own.size(); ++i) {
    if (kept[i] || own[i].name == member.snapshot.name || state_.snapshots_in_use().contains(own[i].name)) continue;
    // A later leader may have been told to keep more.
    CO_TRY(co_await state_.store.confirm());
    auto removed = co_await driver.remove_snapshot(member.source, own[i].name, cancel_);
    if (!removed && removed.code() != Errc::condition_failed) co_return removed;
  }
  co_return Result<void>();
}

Result<void> SnapshotSet::check_group_size() const {
  const auto is_volume = [](const Member& member) { return member.source.kind == SourceKind::volume; };
  const auto count = static_cast<size_t>(std::ranges::count_if(members_, is_volume));
  if (count <= kMaxGroupVolumes) return {};
  return Error(Errc::too_large, fmt::format("a group can have {} volumes, and this one has {}; leave out --group, or "
                                            "make a group of each application's volumes",
                                            kMaxGroupVolumes, count));
}

Result<void> SnapshotSet::status() const {
  if (group_is_split_) TRY(check_group_size());
  if (labels_match_nothing_) {
    return Error(Errc::not_found,
                 "no volume or file system has these labels; see cairn volume label and cairn fs label");
  }
  const auto failed = [](const Member& member) { return !member.status; };
  const auto first = std::ranges::find_if(members_, failed);
  if (first == members_.end()) return {};
  const auto others = std::ranges::count_if(members_, failed) - 1;
  return Error(first->status.code(),
               fmt::format("{}: {}{}", source_title(first->source), job_error_text(first->status.error()),
                           others == 0 ? "" : fmt::format(" ({} more failed)", others)));
}

}  // namespace cairn::backup
