#include "base/units.h"

#include <fmt/format.h>

#include <array>
#include <charconv>
#include <cmath>
#include <optional>
#include <utility>

#include "base/typed_text.h"

namespace cairn {
namespace {

struct Unit {
  std::string_view name;
  uint64_t factor;
};

constexpr uint64_t kKi = 1024;
constexpr uint64_t kK = 1000;

// Descending, so that the formatters take the first that fits. The first spelling of a factor is the one printed.
constexpr std::array<Unit, 6> kSizeUnits = {{{"PiB", kKi* kKi* kKi* kKi* kKi},
                                             {"TiB", kKi* kKi* kKi* kKi},
                                             {"GiB", kKi* kKi* kKi},
                                             {"MiB", kKi* kKi},
                                             {"KiB", kKi},
                                             {"B", 1}}};
constexpr std::array<Unit, 5> kDecimalSizeUnits = {
    {{"PB", kK* kK* kK* kK* kK}, {"TB", kK* kK* kK* kK}, {"GB", kK* kK* kK}, {"MB", kK* kK}, {"KB", kK}}};
constexpr std::array<Unit, 7> kTimeUnits = {{{"d", 86'400'000'000'000},
                                             {"h", 3'600'000'000'000},
                                             {"m", 60'000'000'000},
                                             {"s", 1'000'000'000},
                                             {"ms", 1'000'000},
                                             {"us", 1'000},
                                             {"ns", 1}}};

bool equal_ignoring_case(std::string_view a, std::string_view b) { return lower_case(a) == lower_case(b); }

std::optional<uint64_t> size_factor(std::string_view suffix) {
  if (suffix.empty()) return 1;
  for (const auto& unit : kSizeUnits) {
    // "KiB" is also spelled "K" and "Ki".
    if (equal_ignoring_case(suffix, unit.name)) return unit.factor;
    if (unit.factor > 1 && equal_ignoring_case(suffix, unit.name.substr(0, 1))) return unit.factor;
    if (unit.factor > 1 && equal_ignoring_case(suffix, unit.name.substr(0, 2))) return unit.factor;
  }
  for (const auto& unit : kDecimalSizeUnits) {
    if (equal_ignoring_case(suffix, unit.name)) return unit.factor;
  }
  return std::nullopt;
}

std::optional<uint64_t> time_factor(std::string_view suffix) {
  constexpr std::pair<std::string_view, std::string_view> kSpellings[] = {
      {"day", "d"},    {"hour", "h"}, {"hr", "h"},    {"minute", "m"}, {"min", "m"},
      {"second", "s"}, {"sec", "s"},  {"msec", "ms"}, {"usec", "us"},  {"\u00b5s", "us"}};
  std::string name = lower_case(suffix);
  for (const auto& [spelling, unit] : kSpellings) {
    if (name == spelling || name == std::string(spelling) + "s") name = unit;
  }
  for (const auto& unit : kTimeUnits) {
    if (name == unit.name) return unit.factor;
  }
  return std::nullopt;
}

struct Quantity {
  std::string_view integer;   // digits before the point
  std::string_view fraction;  // digits behind it
  std::string_view suffix;
};

std::optional<Quantity> split(std::string_view text) {
  const auto digits_from = [&](size_t at) {
    while (at < text.size() && text[at] >= '0' && text[at] <= '9') ++at;
    return at;
  };
  text = trim_blanks(text);
  Quantity q;
  size_t at = digits_from(0);
  q.integer = text.substr(0, at);
  if (q.integer.empty()) return std::nullopt;
  if (at < text.size() && text[at] == '.') {
    const size_t end = digits_from(at + 1);
    q.fraction = text.substr(at + 1, end - at - 1);
    if (q.fraction.empty() || q.fraction.size() > 9) return std::nullopt;
    at = end;
  }
  q.suffix = trim_blanks(text.substr(at));
  return q;
}

// integer.fraction * factor, rounded down; none when it doesn't fit.
std::optional<uint64_t> scale(const Quantity& q, uint64_t factor) {
  uint64_t whole = 0;
  const auto [end, error] = std::from_chars(q.integer.data(), q.integer.data() + q.integer.size(), whole);
  if (error != std::errc() || end != q.integer.data() + q.integer.size()) return std::nullopt;
  uint64_t value = 0;
  if (__builtin_mul_overflow(whole, factor, &value)) return std::nullopt;
  if (!q.fraction.empty()) {
    uint64_t digits = 0;
    uint64_t denominator = 1;
    for (const char c : q.fraction) {
      digits = digits * 10 + static_cast<uint64_t>(c - '0');
      denominator *= 10;
    }
    const auto part = static_cast<uint64_t>(static_cast<unsigned __int128>(digits) * factor / denominator);
    if (__builtin_add_overflow(value, part, &value)) return std::nullopt;
  }
  return value;
}

template <typename Units>
std::string exact(uint64_t value, const Units& units) {
  for (const auto& unit : units) {
    if (value >= unit.factor && value % unit.factor == 0) return fmt::format("{}{}", value / unit.factor, unit.name);
  }
  return fmt::format("{}{}", value, units.back().name);
}

}  // namespace

Result<uint64_t> parse_size(std::string_view text) {
  const auto quantity = split(text);
  const auto factor = quantity ? size_factor(quantity->suffix) : std::nullopt;
  if (!factor) {
    return Error(Errc::invalid_argument,
                 fmt::format("'{}' is not a size; use for example 4096, 64KiB or 1.5TiB", text));
  }
  const auto value = scale(*quantity, *factor);
  if (!value) return Error(Errc::invalid_argument, fmt::format("'{}' is larger than 16 EiB", text));
  return *value;
}

std::string format_size_exact(uint64_t bytes) { return exact(bytes, kSizeUnits); }

std::string format_size(uint64_t bytes) {
  for (const auto& unit : kSizeUnits) {
    if (bytes < unit.factor || unit.factor == 1) continue;
    const double value = static_cast<double>(bytes) / static_cast<double>(unit.factor);
    const int decimals = value < 9.995 ? 2 : value < 99.95 ? 1 : 0;
    return fmt::format("{:.{}f} {}", value, decimals, unit.name);
  }
  return fmt::format("{} B", bytes);
}

Result<uint64_t> parse_rate(std::string_view text) {
  std::string_view size = trim_blanks(text);
  for (const std::string_view per_second : {"/s", "/S", "/sec", "ps"}) {
    if (size.ends_with(per_second)) size.remove_suffix(per_second.size());
  }
  // "Mb/s" and "Gbps" are bits to a network engineer: a factor of eight is too much to guess.
  const bool may_be_bits = size.size() < trim_blanks(text).size() && size.ends_with('b') &&
                           (size != lower_case(size) || text.contains("bps"));
  const auto bytes = parse_size(size);
  if (bytes && !may_be_bits) return *bytes;
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not a rate in bytes per second; use for example 200MB/s or 1GiB/s", text));
}

Result<uint64_t> parse_count(std::string_view text) {
  std::string digits(trim_blanks(text));
  // A separator stands before a group of three digits. Anywhere else a comma may be a decimal point.
  for (size_t at = digits.size(); at > 4 && std::string_view(",_'").contains(digits[at - 4]);) {
    at -= 4;
    digits.erase(at, 1);
  }
  if (const auto quantity = split(digits)) {
    const std::string suffix = lower_case(quantity->suffix);
    const bool is_whole = suffix.empty() && quantity->fraction.empty();
    if (is_whole || suffix == "k" || suffix == "m") {
      if (const auto value = scale(*quantity, is_whole ? 1 : suffix == "k" ? kK : kK * kK)) return *value;
    }
  }
  return Error(Errc::invalid_argument, fmt::format("'{}' is not an integer; use for example 5000 or 5k", text));
}

Result<Duration> parse_duration(std::string_view text) {
  uint64_t total = 0;
  uint64_t last_factor = UINT64_MAX;
  std::string_view rest = text;
  do {
    const auto quantity = split(rest);
    const std::string_view after = quantity ? quantity->suffix : "";
    const std::string_view unit = trim_blanks(after.substr(0, after.find_first_of("0123456789")));
    const bool is_bare = after.empty() && last_factor == UINT64_MAX;
    const auto factor = quantity ? time_factor(is_bare ? "s" : unit) : std::nullopt;
    if (!factor || *factor >= last_factor) {
      return Error(Errc::invalid_argument,
                   fmt::format("'{}' is not a duration; use for example 250ms, 30s, 5m, 12h or 90d", text));
    }
    const auto value = scale(*quantity, *factor);
    if (!value || *value > INT64_MAX - total)
      return Error(Errc::invalid_argument, fmt::format("'{}' is too long", text));
    total += *value;
    last_factor = *factor;
    rest = after.substr(unit.size());
  } while (!rest.empty());
  return Duration{static_cast<int64_t>(total)};
}

std::string format_duration_exact(Duration duration) {
  if (duration.ns == 0) return "0";
  const bool negative = duration.ns < 0;
  const uint64_t ns = negative ? uint64_t{0} - static_cast<uint64_t>(duration.ns) : static_cast<uint64_t>(duration.ns);
  return (negative ? "-" : "") + exact(ns, kTimeUnits);
}

std::string format_duration(Duration duration) {
  if (duration.ns <= 0) return "0s";
  auto rest = static_cast<uint64_t>(duration.ns);
  for (size_t i = 0; i < kTimeUnits.size(); ++i) {
    const auto& unit = kTimeUnits[i];
    if (rest < unit.factor) continue;
    std::string text = fmt::format("{}{}", rest / unit.factor, unit.name);
    rest %= unit.factor;
    // Below a minute one unit says enough.
    if (unit.factor >= 60'000'000'000 && rest >= kTimeUnits[i + 1].factor) {
      text += fmt::format(" {}{}", rest / kTimeUnits[i + 1].factor, kTimeUnits[i + 1].name);
    }
    return text;
  }
  return "0s";
}

}  // namespace cairn
