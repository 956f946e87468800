#include "gateway/http/date.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>

#include "base/assert.h"
#include "base/decimal.h"

namespace cairn::http {
namespace {

constexpr std::array<std::string_view, 7> kDays = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
constexpr std::array<std::string_view, 12> kMonths = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                                      "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};

namespace chrono = std::chrono;

chrono::year_month_day date_of(int year, int month, int day) { return chrono::year(year) / month / day; }

// Reads exactly `digits` digits at `at`.
std::optional<int> number(std::string_view text, size_t at, size_t digits) {
  if (at + digits > text.size()) return std::nullopt;
  return parse_decimal<uint16_t>(text.substr(at, digits));
}

std::optional<int> month_number(std::string_view text) {
  for (size_t i = 0; i < kMonths.size(); ++i) {
    if (kMonths[i] == text) return static_cast<int>(i) + 1;
  }
  return std::nullopt;
}

std::optional<int64_t> checked(std::optional<int> year, std::optional<int> month, std::optional<int> day,
                               std::optional<int> hour, std::optional<int> minute, std::optional<int> second) {
  if (!year || !month || !day || !hour || !minute || !second) return std::nullopt;
  if (!date_of(*year, *month, *day).ok() || *hour > 23 || *minute > 59 || *second > 60) return std::nullopt;
  return from_civil(*year, *month, *day, *hour, *minute, *second);
}

// "08:49:37" at `at`.
struct TimeOfDay {
  std::optional<int> hour, minute, second;
};
TimeOfDay clock_at(std::string_view text, size_t at) {
  if (at + 8 > text.size() || text[at + 2] != ':' || text[at + 5] != ':') return {};
  return {number(text, at, 2), number(text, at + 3, 2), number(text, at + 6, 2)};
}

// "Sun, 06 Nov 1994 08:49:37 GMT"
std::optional<int64_t> parse_imf_fixdate(std::string_view text) {
  if (text.size() != 29 || text.substr(3, 2) != ", " || text.substr(25) != " GMT") return std::nullopt;
  const TimeOfDay clock = clock_at(text, 17);
  return checked(number(text, 12, 4), month_number(text.substr(8, 3)), number(text, 5, 2), clock.hour, clock.minute,
                 clock.second);
}

// "Sunday, 06-Nov-94 08:49:37 GMT". RFC 9110: a year more than 50 years ahead means the past century; a fixed pivot
// does for dates of files.
std::optional<int64_t> parse_rfc850(std::string_view text) {
  const size_t comma = text.find(", ");
  if (comma == std::string_view::npos) return std::nullopt;
  text.remove_prefix(comma + 2);
  if (text.size() != 22 || text[2] != '-' || text[6] != '-' || text.substr(18) != " GMT") return std::nullopt;
  auto year = number(text, 7, 2);
  if (year) *year += *year < 70 ? 2000 : 1900;
  const TimeOfDay clock = clock_at(text, 10);
  return checked(year, month_number(text.substr(3, 3)), number(text, 0, 2), clock.hour, clock.minute, clock.second);
}

// "Sun Nov  6 08:49:37 1994"
std::optional<int64_t> parse_asctime(std::string_view text) {
  if (text.size() != 24 || text[3] != ' ' || text[7] != ' ' || text[10] != ' ' || text[19] != ' ') return std::nullopt;
  const auto day = text[8] == ' ' ? number(text, 9, 1) : number(text, 8, 2);
  const TimeOfDay clock = clock_at(text, 11);
  return checked(number(text, 20, 4), month_number(text.substr(4, 3)), day, clock.hour, clock.minute, clock.second);
}

}  // namespace

int64_t from_civil(int year, int month, int day, int hour, int minute, int second) noexcept {
  const chrono::sys_seconds midnight = chrono::sys_days(date_of(year, month, day));
  return midnight.time_since_epoch().count() + hour * 3600 + minute * 60 + second;
}

// fmt's own formats for times would call gmtime_r(), which takes a lock that all threads share.
std::string format_http_date(int64_t unix_seconds) {
  const chrono::sys_seconds time{chrono::seconds(unix_seconds)};
  const chrono::sys_days day = chrono::floor<chrono::days>(time);
  const chrono::year_month_day date(day);
  const chrono::hh_mm_ss clock(time - day);
  return fmt::format("{}, {:02} {} {:04} {:02}:{:02}:{:02} GMT", kDays[chrono::weekday(day).c_encoding()],
                     unsigned{date.day()}, kMonths[unsigned{date.month()} - 1], int{date.year()}, clock.hours().count(),
                     clock.minutes().count(), clock.seconds().count());
}

std::optional<int64_t> parse_http_date(std::string_view text) {
  if (const auto time = parse_imf_fixdate(text)) return time;
  if (const auto time = parse_rfc850(text)) return time;
  return parse_asctime(text);
}

std::string format_iso8601_ms(int64_t unix_ns) {
  const chrono::sys_time<chrono::milliseconds> time{chrono::milliseconds(unix_ns / 1'000'000)};
  const chrono::sys_days day = chrono::floor<chrono::days>(time);
  const chrono::year_month_day date(day);
  const chrono::hh_mm_ss clock(time - day);
  return fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z", int{date.year()}, unsigned{date.month()},
                     unsigned{date.day()}, clock.hours().count(), clock.minutes().count(), clock.seconds().count(),
                     clock.subseconds().count());
}

std::optional<int64_t> parse_basic_iso8601(std::string_view text) {
  if (text.size() != 16 || text[8] != 'T' || text[15] != 'Z') return std::nullopt;
  return checked(number(text, 0, 4), number(text, 4, 2), number(text, 6, 2), number(text, 9, 2), number(text, 11, 2),
                 number(text, 13, 2));
}

std::string_view DateCache::now() {
  const int64_t second = clock_.unix_ns() / 1'000'000'000;
  if (second != second_) {
    second_ = second;
    const std::string text = format_http_date(second);
    ASSERT(text.size() == text_.size());
    std::ranges::copy(text, text_.begin());  // cairn-allow(memcpy): a header of 29 bytes
  }
  return {text_.data(), text_.size()};
}

}  // namespace cairn::http
