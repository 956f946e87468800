// The rules of schedules, without I/O. Slots are multiples of the interval since 1970, in UTC.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "backup/jobs/records.h"
#include "backup/schedules/schedule.h"
#include "base/status.h"
#include "base/time.h"

namespace cairn::backup {

// On the snapshot in a backup: the seconds between the runs of the source's most frequent schedule for that remote.
inline constexpr const char* kIntervalLabel = "cairn/backup-interval";

// Errors: invalid_argument.
Result<void> validate_schedule(const Schedule& schedule);
bool selects_nothing(const Selection& selection);
bool selects_source(const Selection& selection, const Source& source);

int64_t schedule_slot(const Schedule& schedule, int64_t unix_ns);
// The first slot that has not run. Of the missed ones, only the latest counts.
int64_t next_schedule_slot(const ScheduleRecord& record, int64_t now_unix_ns);
// "NAME-20270101t150000z", and a tag other than 0 as six hex digits
std::string scheduled_snapshot_name(const std::string& schedule, int64_t unix_ns, uint32_t tag = 0);
// The age at which the last success is too old.
Duration overdue_age(Duration interval);
// Whether a success at that time is too long ago.
bool is_overdue(const ScheduleRecord& record, int64_t success_unix_ns, int64_t now_unix_ns);

// Takes the times newest first, and says for each whether it stays. Weeks begin on Monday.
std::vector<bool> apply_retention(const Retention& keep, std::span<const int64_t> unix_ns);

// Nothing expires while this holds.
bool is_date_uncertain(const WallClock& wall);
// Schedules wait while this fails: a back-dated snapshot would replace the real one of its period.
Result<void> require_clock_not_behind(const WallClock& wall);
// Indexes into `unix_ns` by descending date, without future ones. Retention keeps what its rules want in this order or
// in that of creation, so a date from a wrong clock displaces nothing.
std::vector<size_t> order_by_date(std::span<const int64_t> unix_ns, int64_t now_unix_ns);

}  // namespace cairn::backup
