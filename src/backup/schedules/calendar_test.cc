#include "backup/schedules/calendar.h"

#include <gtest/gtest.h>

#include "base/bounded_clock.h"
#include "base/iso8601.h"

namespace cairn::backup {
namespace {

int64_t calendar_time(const std::string& text) { return parse_iso8601(text + ":00Z").value(); }

TEST(ScheduleCalendar, KeepsTheNewestOfEachPeriodThatHasOne) {
  // 4 January 2027 is a Monday.
  const std::vector<int64_t> times = {calendar_time("2027-01-04T01:30"), calendar_time("2027-01-04T01:00"),
                                      calendar_time("2027-01-04T00:00"), calendar_time("2027-01-03T23:59"),
                                      calendar_time("2026-12-28T00:00"), calendar_time("2026-03-01T00:00")};
  const auto kept = [&](Retention keep) {
    std::string marks;
    for (const bool stays : apply_retention(keep, times)) marks += stays ? 'k' : '-';
    return marks;
  };
  EXPECT_EQ(kept({2, 0, 0, 0}), "kk----");
  EXPECT_EQ(kept({1, 3, 0, 0}), "k-kk--");
  EXPECT_EQ(kept({1, 0, 3, 0}), "k--kk-");
  EXPECT_EQ(kept({1, 0, 0, 3}), "k--k-k");
  EXPECT_EQ(kept({9, 0, 0, 0}), "kkkkkk");
}

TEST(ScheduleCalendar, TheDateIsUncertainAfterAJump) {
  struct Bounds final : BoundedClock {
    int64_t unix_ns() const override { return ahead.ns; }
    int64_t earliest_unix_ns() const override { return ahead.ns < 0 ? ahead.ns : 0; }
    int64_t latest_unix_ns() const override { return ahead.ns < 0 ? 0 : ahead.ns; }
    Duration disagreement() const override { return nanoseconds(latest_unix_ns() - earliest_unix_ns()); }
    Duration ahead = seconds(5);
  } wall;
  EXPECT_FALSE(is_date_uncertain(wall));
  wall.ahead = seconds(61);
  EXPECT_TRUE(is_date_uncertain(wall));
  EXPECT_TRUE(require_clock_not_behind(wall));
  wall.ahead = seconds(-61);
  EXPECT_FALSE(require_clock_not_behind(wall));
}

TEST(ScheduleCalendar, SlotsSurviveOutagesAndClockJumps) {
  const int64_t last = calendar_time("2027-01-01T15:00");
  const ScheduleRecord record{.last_slot_unix_ns = last, .last_run_unix_ns = last};
  const auto next = [&](const char* now) {
    return scheduled_snapshot_name("s", next_schedule_slot(record, calendar_time(now)));
  };
  EXPECT_EQ(next("2027-01-01T15:10"), "s-20270101t160000z");
  EXPECT_EQ(next("2027-01-01T14:59"), "s-20270101t160000z");
  EXPECT_EQ(next("2027-01-05T08:20"), "s-20270105t080000z");
  EXPECT_EQ(next("2026-01-01T08:20"), "s-20260101t080000z");
}

TEST(ScheduleCalendar, ASourceNeedsAllSelectedLabels) {
  const Source source{.name = "db", .labels = {{"a", "1"}, {"b", "2"}}};
  EXPECT_TRUE(selects_source({.labels = {{"b", "2"}}}, source));
  EXPECT_FALSE(selects_source({.labels = {{"a", "1"}, {"b", "3"}}}, source));
  EXPECT_FALSE(selects_source({.file_systems = {"db"}}, source));
  EXPECT_FALSE(selects_source({}, source));
}

}  // namespace
}  // namespace cairn::backup
