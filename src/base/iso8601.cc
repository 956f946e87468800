#include "base/iso8601.h"

#include <chrono>

namespace cairn {
namespace {

constexpr int64_t kLatestUnixSeconds = 9'214'646'399;  // the end of 2261

// Takes fields off the front of a text, and remembers whether all were there.
struct DateScanner {
  std::string_view rest;
  bool ok = true;

  bool take(char c) {
    if (!rest.starts_with(c)) return false;
    rest.remove_prefix(1);
    return true;
  }
  void expect(char c) { ok = take(c) && ok; }
  bool at_digit() const { return !rest.empty() && rest.front() >= '0' && rest.front() <= '9'; }
  int number(int digits, int most) {
    int value = 0;
    for (; digits > 0 && at_digit(); --digits, rest.remove_prefix(1)) value = value * 10 + (rest.front() - '0');
    ok = ok && digits == 0 && value <= most;
    return value;
  }
  int64_t hours_and_minutes() {
    const int64_t hours = number(2, 23);
    expect(':');
    return hours * 3600 + int64_t{number(2, 59)} * 60;
  }
  int64_t fraction_ns() {
    ok = ok && at_digit();
    int64_t ns = 0;
    for (int64_t unit = 100'000'000; at_digit(); unit /= 10) ns += unit * number(1, 9);
    return ns;
  }
};

}  // namespace

std::optional<int64_t> parse_iso8601(std::string_view text) {
  DateScanner in{text};
  const std::chrono::year year(in.number(4, 9999));
  in.expect('-');
  const std::chrono::month month(static_cast<unsigned>(in.number(2, 12)));
  in.expect('-');
  const std::chrono::year_month_day date(year, month, std::chrono::day(static_cast<unsigned>(in.number(2, 31))));
  if (!in.ok || !date.ok()) return std::nullopt;
  int64_t unix_s = int64_t{std::chrono::sys_days(date).time_since_epoch().count()} * 86'400;
  int64_t ns = 0;
  if (in.take('T')) {
    unix_s += in.hours_and_minutes();
    in.expect(':');
    unix_s += in.number(2, 60);
    if (in.take('.')) ns = in.fraction_ns();
    if (in.take('+')) {
      unix_s -= in.hours_and_minutes();
    } else if (in.take('-')) {
      unix_s += in.hours_and_minutes();
    } else {
      in.expect('Z');
    }
  }
  if (!in.ok || !in.rest.empty() || unix_s < 0) return std::nullopt;
  return unix_s > kLatestUnixSeconds ? kLatestUnixSeconds * 1'000'000'000 : unix_s * 1'000'000'000 + ns;
}

}  // namespace cairn
