#include "gateway/smb/records.h"

#include <fmt/format.h>
#include <iconv.h>
#include <openssl/md4.h>
#include <strings.h>

#include <algorithm>
#include <array>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "base/hex.h"
#include "base/printable.h"
#include "base/sha256.h"
#include "base/typed_text.h"

namespace cairn::smb {
namespace {

constexpr size_t kMaxPasswordBytes = 256;
// Sections of these names are no shares to Samba.
constexpr std::array<std::string_view, 4> kReservedSections = {"global", "globals", "homes", "printers"};

bool is_alphanumeric(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9'); }

}  // namespace

Result<void> check_share_name(std::string_view name) {
  const auto is_allowed = [](char c) { return is_alphanumeric(c) || c == '.' || c == '_' || c == '-'; };
  if (name.empty() || name.size() > kMaxShareNameBytes || !is_alphanumeric(name.front()) ||
      !std::ranges::all_of(name, is_allowed)) {
    return Error(Errc::invalid_argument, fmt::format("the name of a share must have 1 to {} letters, digits or "
                                                     "characters of '._-', and begin with a letter or a digit",
                                                     kMaxShareNameBytes));
  }
  if (std::ranges::count(kReservedSections, lower_case(name)) == 0) return {};
  return Error(Errc::invalid_argument, fmt::format("Samba reserves the name '{}'; choose another", name));
}

Result<std::string> nt_hash_of(std::string_view password) {
  std::array<char, 2 * kMaxPasswordBytes> wide{};
  char* input = const_cast<char*>(password.data());
  char* output = wide.data();
  size_t input_left = password.size();
  size_t output_left = wide.size();
  iconv_t converter = ::iconv_open("UTF-16LE", "UTF-8");
  if (reinterpret_cast<intptr_t>(converter) == -1) return error_from_errno(errno, "converting the password to UTF-16");
  ::iconv(converter, &input, &input_left, &output, &output_left);
  ::iconv_close(converter);
  if (password.empty() || password.size() > kMaxPasswordBytes || password.contains('\0') || input_left != 0) {
    return Error(Errc::invalid_argument,
                 fmt::format("a password has 1 to {} bytes of UTF-8, and no zero byte", kMaxPasswordBytes));
  }
  std::array<unsigned char, MD4_DIGEST_LENGTH> hash{};
  // The interface that replaces this one has MD4 only in a provider that OpenSSL doesn't load by default.
#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wdeprecated-declarations"
  ::MD4(reinterpret_cast<const unsigned char*>(wide.data()), wide.size() - output_left, hash.data());
#pragma clang diagnostic pop
  wipe(std::as_writable_bytes(std::span(wide)));
  return to_hex(std::as_bytes(std::span(hash)));
}

const Account* Shares::find_account(std::string_view user) const {
  const auto found = std::ranges::lower_bound(accounts, user, std::less<>(), &Account::user);
  return found == accounts.end() || found->user != user ? nullptr : &*found;
}

bool Shares::has_group_grants() const {
  return std::ranges::any_of(shares, [](const Share& share) { return !share.groups.empty(); });
}

Result<Share*> Shares::find_share(std::string_view name) {
  for (Share& share : shares) {
    if (lower_case(share.name) == lower_case(name)) return &share;
  }
  return Error(Errc::not_found, fmt::format("there is no share '{}'; 'cairn share list' shows all", printable(name)));
}

Result<void> Shares::add_share(Share share) {
  TRY(check_share_name(share.name));
  if (const Result<Share*> taken = find_share(share.name); taken)
    return Error(Errc::already_exists, fmt::format("share '{}' exists already", (*taken)->name));
  if (shares.size() >= kMaxShares)
    return Error(Errc::too_large, fmt::format("there are at most {} shares", kMaxShares));
  for (const Share& other : shares) {
    if (other.file_system_id != share.file_system_id) continue;
    if (other.smb_only == share.smb_only) {
      if (other.posix_acls == share.posix_acls) continue;
      return Error(Errc::condition_failed,
                   fmt::format("all shares of a file system need the same kind of ACLs, and share '{}' has '{}'",
                               other.name, other.posix_acls ? "posix" : "windows"));
    }
    return Error(Errc::condition_failed,
                 fmt::format("all shares of a file system need the same profile, and that of share '{}' is '{}'",
                             other.name, other.smb_only ? "smb-only" : "shared"));
  }
  const auto place = std::ranges::lower_bound(shares, share.name, {}, &Share::name);
  shares.insert(place, std::move(share));
  return {};
}

Result<Account*> Shares::ensure_account(const std::string& user, Id128 user_id) {
  if (const Account* old = find_account(user); old != nullptr && old->user_id != user_id) remove_account(user);
  for (Account& account : accounts) {
    if (account.user == user) return &account;
    if (::strcasecmp(account.user.c_str(), user.c_str()) != 0) continue;
    return Error(Errc::already_exists,
                 fmt::format("SMB can't tell user '{}' from user '{}', since it ignores case", user, account.user));
  }
  if (accounts.size() >= kMaxAccounts)
    return Error(Errc::too_large, fmt::format("at most {} users can use SMB", kMaxAccounts));
  if (domain && domain->has_id(next_uid)) next_uid = domain->last_id() + 1;
  while (std::ranges::count(accounts, next_uid, &Account::uid) > 0) ++next_uid;
  return &*accounts.emplace(std::ranges::lower_bound(accounts, user, {}, &Account::user), user, user_id, next_uid++);
}

Result<void> Shares::set_uid(Account& account, uint64_t uid) const {
  if (uid == 0 || uid == kNobodyUid || uid > kMaxUid)
    return Error(Errc::invalid_argument, fmt::format("a uid must be from 1 to {}, and not {}", kMaxUid, kNobodyUid));
  if (domain && domain->has_id(uid)) {
    return Error(Errc::invalid_argument,
                 fmt::format("the uids from {} to {} are those of the domain", domain->first_id, domain->last_id()));
  }
  const auto other = std::ranges::find(accounts, uid, &Account::uid);
  if (other != accounts.end() && other->user != account.user)
    return Error(Errc::already_exists, fmt::format("user '{}' has the uid {}", other->user, uid));
  account.uid = static_cast<uint32_t>(uid);
  return {};
}

Result<void> Shares::join(Domain joined) {
  TRY(joined.check());
  if (domain && (domain->user_prefix != joined.user_prefix || domain->computer != joined.computer ||
                 domain->first_id != joined.first_id)) {
    return Error(Errc::condition_failed,
                 fmt::format("SMB is in {} as '{}', with ids from {}; to change that, run 'cairn domain leave' first",
                             domain->dns_name, domain->computer, domain->first_id));
  }
  for (const Account& account : accounts) {
    if (account.nt_hash.empty() || !joined.has_id(account.uid)) continue;
    return Error(Errc::condition_failed,
                 fmt::format("user '{}' has the uid {}, and the domain needs {} to {}; choose another --first-id",
                             account.user, account.uid, joined.first_id, joined.last_id()));
  }
  TRY(domain_ranges.check(joined));
  domain_ranges.assign(joined);
  domain = std::move(joined);
  return {};
}

// Samba finds a user of the domain by uid, and a local one by name in any case. Neither may find the other.
void Shares::set_domain_accounts(const std::vector<Account>& members) {
  for (const Account& member : members) {
    // A namesake inherits no grants.
    if (const Account* old = find_account(member.user); old != nullptr && old->user_id != member.user_id)
      remove_account(member.user);
  }
  std::erase_if(accounts,
                [&](const Account& account) { return account.nt_hash.empty() || domain->has_id(account.uid); });
  std::set<std::string> local_names;
  for (const Account& account : accounts) local_names.insert(lower_case(account.user));
  for (const Account& member : members) {
    if (!local_names.contains(lower_case(member.user))) accounts.push_back(member);
  }
  std::ranges::sort(accounts, {}, &Account::user);
}

void Shares::remove_account(const std::string& user) {
  std::erase_if(accounts, [&](const Account& account) { return account.user == user; });
  for (Share& share : shares) std::erase_if(share.grants, [&](const Grant& grant) { return grant.user == user; });
}

void Shares::resolve(const std::map<Id128, std::vector<uint64_t>>& groups_by_user) {
  std::erase_if(accounts, [&](const Account& account) { return !groups_by_user.contains(account.user_id); });
  for (Share& share : shares) {
    std::erase_if(share.grants, [&](const Grant& grant) { return find_account(grant.user) == nullptr; });
    if (share.groups.empty()) continue;
    std::set<std::string> named;
    for (const Grant& grant : share.grants) named.insert(grant.user);
    for (const Account& account : accounts) {
      const std::vector<uint64_t>& groups = groups_by_user.at(account.user_id);
      std::optional<Role> widest;
      for (const GroupGrant& grant : share.groups) {
        if (std::ranges::binary_search(groups, grant.group)) widest = std::max(widest.value_or(grant.role), grant.role);
      }
      if (widest && !named.contains(account.user)) share.grants.push_back({account.user, *widest});
    }
  }
}

}  // namespace cairn::smb
