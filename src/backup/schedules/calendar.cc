#include "backup/schedules/calendar.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <functional>
#include <set>

#include "base/bounded_clock.h"
#include "base/printable.h"

namespace cairn::backup {
namespace {

constexpr size_t kMaxScheduleName = 40;  // with its suffix, it must be a valid snapshot name
constexpr uint64_t kMaxScheduleSeconds = uint64_t{366} * 86'400;
constexpr Duration kScheduleTolerance = seconds(300);
constexpr Duration kDateTolerance = seconds(60);

int64_t schedule_interval_ns(const Schedule& schedule) {
  return seconds(static_cast<int64_t>(schedule.interval_seconds)).ns;
}

bool is_schedule_name(const std::string& name) {
  const auto allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '.' ||
           c == '_';
  };
  return !name.empty() && name.size() <= kMaxScheduleName && std::ranges::all_of(name, allowed) &&
         name.front() != '-' && name.front() != '.';
}

}  // namespace

Result<void> validate_schedule(const Schedule& schedule) {
  const auto invalid = [](std::string message) { return Error(Errc::invalid_argument, std::move(message)); };
  if (!is_schedule_name(schedule.name)) {
    return invalid(
        fmt::format("'{}' is not a valid schedule name: use 1 to {} of A-Z, a-z, 0-9, '-', '.' and '_', "
                    "and don't begin with '-' or '.'",
                    printable(schedule.name), kMaxScheduleName));
  }
  if (schedule.interval_seconds == 0 || schedule.interval_seconds > kMaxScheduleSeconds) {
    return invalid("the interval must be between 1 second and 366 days");
  }
  if (schedule.verify_interval_seconds > kMaxScheduleSeconds) {
    return invalid("the verification interval must be at most 366 days");
  }
  if (schedule.keep.last == 0) return invalid("a schedule must keep at least its last snapshot");
  if (!schedule.remote.empty()) return {};
  if (schedule.verify_interval_seconds != 0) return invalid("only backups can be verified: name a remote");
  if (selects_nothing(schedule.selection)) {
    return invalid("the schedule selects nothing: name volumes, file systems or labels, or select all");
  }
  return {};
}

bool selects_nothing(const Selection& selection) {
  return !selection.all && selection.labels.empty() && selection.volumes.empty() && selection.file_systems.empty();
}

bool selects_source(const Selection& selection, const Source& source) {
  if (source.kind == SourceKind::configuration) return false;
  const auto& names = source.kind == SourceKind::volume ? selection.volumes : selection.file_systems;
  return selection.all || std::ranges::find(names, source.name) != names.end() ||
         (!selection.labels.empty() && std::ranges::includes(source.labels, selection.labels));
}

int64_t schedule_slot(const Schedule& schedule, int64_t unix_ns) {
  return unix_ns - unix_ns % schedule_interval_ns(schedule);
}

int64_t next_schedule_slot(const ScheduleRecord& record, int64_t now_unix_ns) {
  const int64_t current = schedule_slot(record.schedule, now_unix_ns);
  // A clock that was far ahead must not stop the schedule until that date.
  if (record.last_run_unix_ns == 0 || record.last_slot_unix_ns > now_unix_ns + kScheduleTolerance.ns) return current;
  return std::max(current,
                  schedule_slot(record.schedule, record.last_slot_unix_ns) + schedule_interval_ns(record.schedule));
}

std::string scheduled_snapshot_name(const std::string& schedule, int64_t unix_ns, uint32_t tag) {
  const std::time_t unix_s = unix_ns / seconds(1).ns;
  return fmt::format("{}-{:%Y%m%dt%H%M%Sz}{}", schedule, fmt::gmtime(unix_s),
                     tag == 0 ? "" : fmt::format("-{:06x}", tag & 0xffffffU));
}

Duration overdue_age(Duration interval) { return std::max(interval * 2, kScheduleTolerance); }

bool is_overdue(const ScheduleRecord& record, int64_t success_unix_ns, int64_t now_unix_ns) {
  // A date from a clock that was ahead would silence the alarm until it has come.
  const auto if_past = [&](int64_t unix_ns) { return unix_ns > now_unix_ns + kScheduleTolerance.ns ? 0 : unix_ns; };
  int64_t since_unix_ns = if_past(success_unix_ns);
  // A new schedule makes no off-site copy younger.
  if (since_unix_ns == 0 || record.schedule.remote.empty())
    since_unix_ns = std::max(since_unix_ns, if_past(record.active_since_unix_ns));
  const int64_t age_ns = now_unix_ns - since_unix_ns;
  // Off-site copies also age while their schedule is paused.
  if (record.schedule.paused && record.schedule.remote.empty()) return false;
  return age_ns > overdue_age(nanoseconds(schedule_interval_ns(record.schedule))).ns;
}

std::vector<bool> apply_retention(const Retention& keep, std::span<const int64_t> unix_ns) {
  ASSERT(keep.last > 0);
  std::vector<bool> kept(unix_ns.size());
  std::fill_n(kept.begin(), std::min<size_t>(keep.last, kept.size()), true);
  const auto keep_periods = [&](uint32_t count, int64_t period_hours) {
    constexpr int64_t kHoursSinceMonday = 72;  // 1970 began on a Thursday
    std::set<int64_t> periods;
    for (size_t i = 0; i < unix_ns.size() && periods.size() < count; ++i) {
      if (periods.insert((unix_ns[i] / seconds(3600).ns + kHoursSinceMonday) / period_hours).second) kept[i] = true;
    }
  };
  keep_periods(keep.hourly, 1);
  keep_periods(keep.daily, 24);
  keep_periods(keep.weekly, 168);
  return kept;
}

bool is_date_uncertain(const WallClock& wall) {
  return earliest_unix_ns(wall) < latest_unix_ns(wall) - kDateTolerance.ns;
}

Result<void> require_clock_not_behind(const WallClock& wall) {
  if (wall.unix_ns() >= latest_unix_ns(wall) - kDateTolerance.ns) return {};
  return Error(Errc::condition_failed, "the clock has jumped back, or is behind another node's; see 'cairn health'");
}

std::vector<size_t> order_by_date(std::span<const int64_t> unix_ns, int64_t now_unix_ns) {
  std::vector<size_t> order;
  for (size_t i = 0; i < unix_ns.size(); ++i) {
    if (unix_ns[i] <= now_unix_ns + kDateTolerance.ns) order.push_back(i);
  }
  std::ranges::sort(order, std::greater(), [&](size_t i) { return std::pair(unix_ns[i], unix_ns.size() - i); });
  return order;
}

}  // namespace cairn::backup
