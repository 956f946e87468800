#include "backup/schedules/snapshot_set.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "backup/schedules/calendar.h"

namespace cairn::backup {

bool snapshot_has_label(const Snapshot& snapshot, const std::string& name, const std::string& value) {
  const auto found = snapshot.labels.find(name);
  return found != snapshot.labels.end() && found->second == value;
}

Task<void> SnapshotSet::select(Selection selection) {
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
      if (selects_source(selection, source)) members_.push_back({.source = std::move(source)});
    }
    for (const std::string& name : missing) {
      members_.push_back({.source = {.kind = kind, .name = name},
                          .status = Error(Errc::not_found, "it does not exist; correct the selection")});
    }
  }
}

Task<void> SnapshotSet::take(std::string name, ResourceLabels labels, bool group) {
  std::vector<Member*> together;
  std::vector<Member*> separate;
  for (Member& member : members_) {
    if (member.status) (group && member.source.kind == SourceKind::volume ? together : separate).push_back(&member);
  }
  if (!together.empty()) co_await take_together(together, name, labels);
  for (Member* member : separate) co_await take_together({member}, name, labels);
}

Task<void> SnapshotSet::take_together(std::vector<Member*> members, std::string name, ResourceLabels labels) {
  std::vector<Source> sources;
  sources.reserve(members.size());
  for (const Member* member : members) sources.push_back(member->source);
  Result<std::vector<Snapshot>> taken = Error(Errc::cancelled);
  if (!cancel_.cancelled())
    taken = co_await state_.drivers.at(sources[0].kind)->snapshot(sources, name, labels, cancel_);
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
  std::ranges::sort(own, [](const Snapshot& a, const Snapshot& b) {
    return std::tie(a.created_unix_ns, a.name) > std::tie(b.created_unix_ns, b.name);
  });
  std::vector<int64_t> times(own.size());
  std::ranges::transform(own, times.begin(), &Snapshot::created_unix_ns);

  const ScheduleRecord* record = state_.find_schedule(schedule);
  if (record == nullptr) co_return Result<void>();
  const std::vector<bool> kept = apply_retention(record->schedule.keep, times);
  for (size_t i = 0; i < own.size(); ++i) {
    if (kept[i] || own[i].name == member.snapshot.name || state_.snapshots_in_use().contains(own[i].name)) continue;
    // A later leader may have been told to keep more.
    CO_TRY(co_await state_.store.confirm());
    auto removed = co_await driver.remove_snapshot(member.source, own[i].name, cancel_);
    if (!removed && removed.code() != Errc::condition_failed) co_return removed;
  }
  co_return Result<void>();
}

Result<void> SnapshotSet::status() const {
  const auto failed = [](const Member& member) { return !member.status; };
  const auto first = std::ranges::find_if(members_, failed);
  if (first == members_.end()) return {};
  const auto others = std::ranges::count_if(members_, failed) - 1;
  return Error(first->status.code(),
               fmt::format("{}: {}{}", source_title(first->source), job_error_text(first->status.error()),
                           others == 0 ? "" : fmt::format(" ({} more failed)", others)));
}

}  // namespace cairn::backup
