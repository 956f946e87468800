#include "ldap/entry.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <ldap.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <clocale>
#include <cwctype>

#include "base/decimal.h"
#include "base/typed_text.h"
#include "base/utf8.h"

namespace cairn::ldap {
namespace {

constexpr uint64_t kAccountDisabledFlag = 2;
// Active Directory counts in 100 ns from 1601.
constexpr int64_t kUnixEpochTicks = 116'444'736'000'000'000;

// MS-DTYP 2.4.2.2.
std::string sid_text(std::string_view bytes) {
  const auto at = [&](size_t index) { return uint64_t{static_cast<uint8_t>(bytes[index])}; };
  if (bytes.size() < 8 || at(0) != 1 || at(1) > 15 || bytes.size() != 8 + 4 * at(1)) return "";
  uint64_t authority = 0;
  for (size_t i = 2; i < 8; ++i) authority = authority << 8 | at(i);
  std::string text = fmt::format("S-1-{}", authority);
  for (size_t i = 8; i < bytes.size(); i += 4)
    text += fmt::format("-{}", at(i) | at(i + 1) << 8 | at(i + 2) << 16 | at(i + 3) << 24);
  return text;
}

// Latin, Greek, Cyrillic and Armenian letters of Unicode 3. Servers tell the cases of later ones apart, unlike glibc.
bool is_folded_by_servers(wint_t point) {
  const auto within = [point](wint_t first, wint_t last) { return point >= first && point <= last; };
  return within(0xc0, 0x21f) || within(0x386, 0x3ab) || within(0x400, 0x4bf) || within(0x4d0, 0x4f5) ||
         within(0x531, 0x556) || within(0x1e00, 0x1e95) || within(0x1ea0, 0x1ef9);
}

// Of a UTF-8 character of several bytes. It never becomes ASCII, so that a look-alike gets nobody's groups.
wint_t lower_code_point(std::string_view character) {
  static const locale_t kUnicode = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  wint_t point = static_cast<uint8_t>(character.front()) & (0x7fU >> character.size());
  for (const char c : character.substr(1)) point = point << 6 | (static_cast<uint8_t>(c) & 0x3fU);
  const wint_t lower = kUnicode == nullptr || !is_folded_by_servers(point) ? point : ::towlower_l(point, kUnicode);
  return lower < 0x80 ? point : lower;
}

// Escaped, without insignificant spaces, and with the letters outside ASCII in lower case.
std::string folded_dn_value(std::string_view value) {
  std::string folded;
  while (!value.empty()) {
    const size_t length = std::max<size_t>(utf8_front(value).size, 1);
    if (length > 1) {
      folded += fmt::format("<{:x}>", lower_code_point(value.substr(0, length)));
    } else if (value.front() != ' ') {
      folded += escape_filter(value.substr(0, 1));
    } else if (!folded.empty() && value.size() > 1 && value[1] != ' ') {
      folded += ' ';
    }
    value.remove_prefix(length);
  }
  return folded;
}

// A GeneralizedTime (RFC 4517, 3.3.13) in Unix seconds: YYYYMMDDHH[MM[SS]][.FRACTION], then Z or +-HH[MM].
std::optional<int64_t> parse_generalized_time(std::string_view text) {
  const size_t digits = text.find_first_not_of("0123456789");
  const size_t zone = text.find_first_of("Z+-");
  if ((digits != 10 && digits != 12 && digits != 14) || zone == std::string_view::npos) return std::nullopt;
  const auto number = [&](size_t at, size_t length) {
    return parse_decimal<uint16_t>(text.substr(std::min(at, text.size()), length)).value_or(0);
  };
  const std::chrono::year_month_day date{std::chrono::year(number(0, 4)), std::chrono::month(number(4, 2)),
                                         std::chrono::day(number(6, 2))};
  if (!date.ok()) return std::nullopt;
  int64_t unix_s = int64_t{std::chrono::sys_days(date).time_since_epoch().count()} * 86'400;
  int64_t unit_ms = 0;
  for (size_t at = 8; at < digits; at += 2) {
    unit_ms = at == 8 ? 3'600'000 : unit_ms / 60;
    unix_s += number(at, 2) * unit_ms / 1000;
  }
  for (size_t at = digits + 1; at < zone; ++at) {
    unit_ms /= 10;
    unix_s += number(at, 1) * unit_ms / 1000;
  }
  const int offset_s = number(zone + 1, 2) * 3600 + number(zone + 3, 2) * 60;
  return text[zone] == '-' ? unix_s + offset_s : unix_s - offset_s;
}

// By the password policy's start and end. A malformed time locks the user out.
bool is_outside_validity(const Entry& entry, int64_t now_unix_s) {
  const std::string start = entry.value("pwdStartTime");
  const std::string end = entry.value("pwdEndTime");
  return (!start.empty() && now_unix_s < parse_generalized_time(start).value_or(INT64_MAX)) ||
         (!end.empty() && now_unix_s >= parse_generalized_time(end).value_or(INT64_MIN));
}

}  // namespace

std::string Entry::value(std::string_view attribute) const {
  const auto found = attributes.find(lower_case(attribute));
  return found == attributes.end() || found->second.empty() ? "" : found->second.front();
}

std::string Entry::subject(bool active_directory) const {
  if (active_directory) return sid_text(value("objectSid"));
  const std::string uuid = lower_case(value("entryUUID"));
  return uuid.size() == 36 && uuid.find_first_not_of("0123456789abcdef-") == std::string::npos ? uuid : "";
}

bool Entry::is_disabled(int64_t now_unix_ns) const {
  if (is_outside_validity(*this, now_unix_ns / 1'000'000'000)) return true;
  const int64_t expires = parse_decimal<int64_t>(value("accountExpires")).value_or(0);
  return (parse_decimal(value("userAccountControl")).value_or(0) & kAccountDisabledFlag) != 0 ||
         (expires > 0 && expires <= kUnixEpochTicks + now_unix_ns / 100) ||
         value("pwdAccountLockedTime").starts_with("00000101") || lower_case(value("nsAccountLock")) == "true";
}

std::optional<uint64_t> Entry::next_member() const {
  for (const auto& [name, values] : attributes) {
    if (!name.starts_with("member;range=")) continue;
    if (const auto last = parse_decimal<uint32_t>(name.substr(name.rfind('-') + 1))) return uint64_t{*last} + 1;
  }
  return std::nullopt;
}

std::string escape_filter(std::string_view value) {
  std::string escaped;
  for (const char c : value) {
    const auto byte = static_cast<unsigned char>(c);
    escaped += std::isalnum(byte) != 0 ? std::string(1, c) : fmt::format("\\{:02x}", unsigned{byte});
  }
  return escaped;
}

std::string canonical_dn(const std::string& dn, bool active_directory) {
  LDAPDN parsed = nullptr;
  if (::ldap_str2dn(dn.c_str(), &parsed, LDAP_DN_FORMAT_LDAP) != LDAP_SUCCESS || parsed == nullptr)
    return lower_case(dn);
  std::string canonical;
  for (size_t rdn = 0; parsed[rdn] != nullptr; ++rdn) {
    std::vector<std::string> parts;
    for (size_t i = 0; parsed[rdn][i] != nullptr; ++i) {
      const LDAPAVA& part = *parsed[rdn][i];
      const std::string_view value(part.la_value.bv_val, part.la_value.bv_len);
      parts.push_back(lower_case(fmt::format("{}={}", std::string_view(part.la_attr.bv_val, part.la_attr.bv_len),
                                             active_directory ? escape_filter(value) : folded_dn_value(value))));
    }
    std::ranges::sort(parts);
    canonical += fmt::format("{}{}", rdn == 0 ? "" : ",", fmt::join(parts, "+"));
  }
  ::ldap_dnfree(parsed);
  return canonical;
}

std::string unique_member_dn(const std::string& value) {
  const size_t mark = value.rfind("#'");
  const bool has_suffix =
      mark != std::string::npos && value.ends_with("'B") && value.find_first_not_of("01", mark + 2) == value.size() - 2;
  return has_suffix ? value.substr(0, mark) : value;
}

}  // namespace cairn::ldap
