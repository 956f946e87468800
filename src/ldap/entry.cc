#include "ldap/entry.h"

#include <fmt/format.h>
#include <ldap.h>

#include <cctype>

#include "base/decimal.h"
#include "base/typed_text.h"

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

std::string canonical_dn(const std::string& dn) {
  char* normal = nullptr;
  const int code = ::ldap_dn_normalize(dn.c_str(), LDAP_DN_FORMAT_LDAP, &normal, LDAP_DN_FORMAT_LDAPV3);
  std::string canonical = lower_case(code == LDAP_SUCCESS && normal != nullptr ? normal : dn.c_str());
  ::ldap_memfree(normal);
  return canonical;
}

}  // namespace cairn::ldap
