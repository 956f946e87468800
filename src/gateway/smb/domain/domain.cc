#include "gateway/smb/domain/domain.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <utility>

#include "base/decimal.h"
#include "base/printable.h"
#include "base/time.h"
#include "file/codec.h"
#include "gateway/smb/records.h"

namespace cairn::smb {
namespace {

constexpr size_t kMaxNetbiosBytes = 15;
// Leaves room for the uids that local users are given.
constexpr uint32_t kLowestFirstId = 200'000;
constexpr uint32_t kWorkstationChannel = 2;
constexpr Duration kComputerPasswordAge = seconds(int64_t{30} * 24 * 3600);
// A domain's service tickets last ten hours by default.
constexpr Duration kPreviousPasswordTime = seconds(int64_t{12} * 3600);

std::string in_capitals(std::string text) {
  for (char& c : text) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return text;
}

bool is_plain_name(std::string_view name, size_t max_bytes, std::string_view marks) {
  const auto allowed = [&](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0 || marks.contains(c); };
  return !name.empty() && name.size() <= max_bytes && !marks.contains(name.front()) &&
         std::ranges::all_of(name, allowed);
}

std::string secrets_record(const Domain& domain, std::string_view name, std::string_view value) {
  std::string text = fmt::format("store {} ", secrets_key(domain, name));
  for (const char c : value) text += fmt::format("\\{:02X}", unsigned{static_cast<unsigned char>(c)});
  return text + "\n";
}

// Null: no range overlaps the one that begins there.
const DomainRanges::Range* newest_overlap(const DomainRanges& all, uint32_t first_id) {
  const DomainRanges::Range* newest = nullptr;
  for (const DomainRanges::Range& range : all.ranges) {
    if (std::max(range.first_id, first_id) - std::min(range.first_id, first_id) < kDomainIdCount) newest = &range;
  }
  return newest;
}

}  // namespace

std::optional<uint32_t> Domain::uid_of(std::string_view outside_id) const {
  if (!outside_id.starts_with(user_prefix)) return std::nullopt;
  const uint32_t rid = parse_decimal<uint32_t>(outside_id.substr(user_prefix.size())).value_or(kDomainIdCount);
  if (rid >= kDomainIdCount) return std::nullopt;
  return first_id + rid;
}

Result<void> Domain::check() const {
  if (!is_plain_name(computer, kMaxNetbiosBytes, "-") || in_capitals(computer) == in_capitals(workgroup)) {
    return Error(Errc::invalid_argument,
                 "the computer's name has 1 to 15 letters, digits and hyphens, doesn't begin "
                 "with a hyphen, and differs from the domain's");
  }
  if (!is_plain_name(dns_name, 253, "-._") || !is_plain_name(workgroup, kMaxNetbiosBytes, "-._") ||
      !is_plain_name(sid, 64, "-")) {
    return Error(Errc::invalid_argument,
                 fmt::format("the domain's names '{}' and '{}' and its SID '{}' must consist of ASCII letters, digits "
                             "and characters of -._",
                             printable(dns_name), printable(workgroup), printable(sid)));
  }
  if (first_id >= kLowestFirstId && first_id <= kMaxUid - kDomainIdCount) return {};
  return Error(Errc::invalid_argument,
               fmt::format("the first id must be from {} to {}", kLowestFirstId, kMaxUid - kDomainIdCount));
}

Domain Domain::without_passwords() const {
  Domain rest = *this;
  rest.password = rest.previous_password = rest.next_password = "";
  rest.changed_unix_ns = 0;
  rest.is_restored = false;
  return rest;
}

bool Domain::is_change_due(int64_t now_unix_ns) const {
  return !is_restored && (!next_password.empty() || now_unix_ns - changed_unix_ns >= kComputerPasswordAge.ns);
}

bool Domain::has_expired_password(int64_t now_unix_ns) const {
  return !previous_password.empty() && now_unix_ns - changed_unix_ns >= kPreviousPasswordTime.ns;
}

void Domain::finish_change(const std::string& accepted, int64_t now_unix_ns) {
  if (next_password != accepted) return;
  previous_password = std::exchange(password, accepted);
  next_password.clear();
  changed_unix_ns = now_unix_ns;
}

uint32_t DomainRanges::first_id_for(std::string_view sid) const {
  for (size_t i = ranges.size(); i > 0; --i) {
    if (ranges[i - 1].sid == sid) return ranges[i - 1].first_id;
  }
  for (uint32_t id = Domain().first_id; id <= kMaxUid - kDomainIdCount; id += kDomainIdCount) {
    if (newest_overlap(*this, id) == nullptr) return id;
  }
  return Domain().first_id;
}

Result<void> DomainRanges::check(const Domain& domain) const {
  const Range* const last = newest_overlap(*this, domain.first_id);
  if (last == nullptr || *last == Range{domain.sid, domain.first_id}) return {};
  return Error(Errc::condition_failed, fmt::format("the domain {} had the ids from {} to {}, so other users would "
                                                   "inherit its files; choose another --first-id, or pass --reuse-ids",
                                                   last->sid, last->first_id, last->first_id + kDomainIdCount - 1));
}

void DomainRanges::assign(const Domain& domain) {
  const Range range{domain.sid, domain.first_id};
  std::erase(ranges, range);
  ranges.push_back(range);
}

void DomainRanges::add_older(const DomainRanges& older) {
  std::vector<Range> missing = older.ranges;
  for (const Range& range : ranges) std::erase(missing, range);
  ranges.insert(ranges.begin(), missing.begin(), missing.end());
}

std::string domain_globals(const Domain& domain) {
  // A member verifies a local user only if the client's domain is empty or one of the member's names. These are the
  // default of clients, and the server's name before the join.
  std::string aliases;
  for (const char* name : {"WORKGROUP", "CAIRN"}) {
    if (in_capitals(domain.workgroup) != name) aliases.append(" ").append(name);
  }
  return fmt::format(R"(server role = member server
security = ads
netbios name = {0}
netbios aliases ={7}
workgroup = {1}
realm = {2}
allow trusted domains = no
# Samba's databases are in memory, so it must neither change the password nor allocate ids.
machine password timeout = 0
ctdb:secrets.tdb = no
winbind nested groups = no
idmap config * : backend = tdb
idmap config * : read only = yes
idmap config * : range = {5}-{6}
idmap config {1} : backend = rid
idmap config {1} : range = {3}-{4}
)",
                     in_capitals(domain.computer), in_capitals(domain.workgroup), in_capitals(domain.dns_name),
                     domain.first_id, domain.last_id(), kMaxUid + 1, kMaxUid + 1000, aliases);
}

std::string krb5_conf(const Domain& domain) {
  return fmt::format("[libdefaults]\ndefault_realm = {}\ndns_lookup_realm = false\ndns_lookup_kdc = true\n",
                     in_capitals(domain.dns_name));
}

std::string secrets_key(const Domain& domain, std::string_view name) {
  return fmt::format("SECRETS/{}/{}", name, in_capitals(domain.workgroup));
}

// Samba derives MACHINE_DOMAIN_INFO, with its Kerberos keys, from the others (secrets_fetch_or_upgrade_domain_info).
// It accepts tickets for both passwords.
std::string secrets_script(const Domain& domain) {
  const auto changed = static_cast<uint32_t>(domain.changed_unix_ns / 1'000'000'000);
  const std::string& other = domain.next_password.empty() ? domain.previous_password : domain.next_password;
  std::string text =
      fmt::format("transaction_start\ndelete {}\ndelete {}\n", secrets_key(domain, "MACHINE_DOMAIN_INFO"),
                  secrets_key(domain, "MACHINE_PASSWORD.PREV"));
  text += secrets_record(domain, "MACHINE_PASSWORD", domain.password + '\0');
  text += secrets_record(domain, "MACHINE_LAST_CHANGE_TIME", file::encode(changed));
  text += secrets_record(domain, "MACHINE_SEC_CHANNEL_TYPE", file::encode(kWorkstationChannel));
  if (!other.empty()) text += secrets_record(domain, "MACHINE_PASSWORD.PREV", other + '\0');
  return text + "transaction_commit\n";
}

}  // namespace cairn::smb
