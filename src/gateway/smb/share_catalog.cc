#include "gateway/smb/share_catalog.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <optional>
#include <string>
#include <utility>

#include "control/sealed.h"
#include "file/codec.h"
#include "gateway/smb/samba_config.h"
#include "identity/catalog_store.h"

namespace cairn::smb {
namespace {

constexpr const char* kSharesKey = "H/smb";
constexpr uint8_t kSharesType = 96;
constexpr uint8_t kSharesVersion = 1;
constexpr uint8_t kSharesWithSidVersion = 2;
constexpr uint8_t kSharesWithGroupsVersion = 3;
constexpr const char* kAccountPrefix = "D/smb/";
constexpr uint8_t kAccountType = 126;
constexpr uint8_t kAccountVersion = 1;
constexpr size_t kMaxUnsplitAccounts = 2000;
// The batch that splits a record also holds the keys and seals of its accounts.
constexpr size_t kMaxSplitBytes = size_t{400} << 10;
// A batch holds the old record and the new one.
constexpr size_t kMaxSharesBytes = size_t{448} << 10;
constexpr int kMaxSwaps = 64;

Result<void> outcome_of(const file::Reply& reply) {
  if (reply.ok()) return {};
  return Error(reply.status == file::Status::unavailable ? Errc::unavailable : Errc::io_error,
               fmt::format("the share's file system: {}; see 'cairn health'", std::strerror(errno_of(reply.status))));
}

Result<Account> decode_account(std::string_view stored) {
  TRY(const std::string_view bytes, control::unseal(kAccountType, kAccountVersion, "SMB account", stored));
  Account account;
  if (!file::decode(bytes, account)) return Error(Errc::corrupt, "SMB account: can't be parsed");
  return account;
}

// What turns the records of `before` into those of `after`. The record of the shares comes last.
std::vector<kv::Mutation> mutations_between(const Shares& before, Shares after) {
  std::vector<kv::Mutation> mutations;
  if (after.is_split) {
    for (const Account& account : before.accounts) {
      if (after.find_account(account.user) == nullptr)
        mutations.push_back({kAccountPrefix + account.user, std::nullopt});
    }
    for (const Account& account : std::exchange(after.accounts, {})) {
      const Account* old = before.is_split ? before.find_account(account.user) : nullptr;
      if (old != nullptr && old->fields() == account.fields()) continue;
      mutations.push_back(
          {kAccountPrefix + account.user, control::seal(kAccountType, kAccountVersion, file::encode(account))});
    }
  }
  mutations.push_back({kSharesKey, encode_shares(after)});
  return mutations;
}

}  // namespace

std::string encode_shares(const Shares& shares) {
  if (shares.is_split || shares.has_group_grants() || shares.domain || !shares.domain_ranges.ranges.empty()) {
    std::vector<std::vector<GroupGrant>> groups;
    groups.reserve(shares.shares.size());
    for (const Share& share : shares.shares) groups.push_back(share.groups);
    return control::seal(
        kSharesType, kSharesWithGroupsVersion,
        file::encode(shares, shares.sid_cluster, shares.is_split, groups, shares.domain, shares.domain_ranges.ranges));
  }
  if (shares.sid_cluster.is_zero()) return control::seal(kSharesType, kSharesVersion, file::encode(shares));
  return control::seal(kSharesType, kSharesWithSidVersion, file::encode(shares, shares.sid_cluster));
}

Result<Shares> decode_shares(const std::optional<std::string>& stored) {
  Shares shares;
  if (!stored) return shares;
  TRY(const std::string_view bytes, control::unseal(kSharesType, kSharesWithGroupsVersion, "SMB shares", *stored));
  if (!file::decode(bytes, shares) && !file::decode(bytes, shares, shares.sid_cluster)) {
    std::vector<std::vector<GroupGrant>> groups;
    if (!file::decode(bytes, shares, shares.sid_cluster, shares.is_split, groups, shares.domain,
                      shares.domain_ranges.ranges) ||
        groups.size() != shares.shares.size())
      return Error(Errc::corrupt, "SMB shares: can't be parsed");
    for (size_t i = 0; i < groups.size(); ++i) shares.shares[i].groups = std::move(groups[i]);
  }
  std::ranges::sort(shares.accounts, {}, &Account::user);
  return shares;
}

Task<Result<Shares>> ShareCatalog::read_head() {
  CO_TRY(const auto stored, co_await files_.client().kv_get(files_.client().system_group(), kSharesKey, context_));
  co_return decode_shares(stored);
}

Task<Result<void>> ShareCatalog::load_accounts(Shares& shares) {
  if (!shares.is_split) co_return Result<void>();
  CO_TRY(const auto records, co_await identity::scan_records(files_.client(), kAccountPrefix, context_));
  for (const kv::KeyValue& item : records) {
    CO_TRY(shares.accounts.emplace_back(), decode_account(item.value));
  }
  co_return Result<void>();
}

Task<Result<Shares>> ShareCatalog::read() {
  CO_TRY(Shares shares, co_await read_head());
  for (int reads = 0; shares.is_split; ++reads) {
    if (reads == kMaxSwaps) co_return Error(Errc::busy, "others keep changing the shares; try again");
    CO_TRY(co_await load_accounts(shares));
    CO_TRY(Shares later, co_await read_head());
    if (later.revision == shares.revision) break;
    shares = std::move(later);
  }
  co_return shares;
}

Task<Result<std::optional<Account>>> ShareCatalog::find_account(std::string user) {
  CO_TRY(const Shares head, co_await read_head());
  if (const Account* unsplit = head.find_account(user)) co_return std::optional(*unsplit);
  client::Client& client = files_.client();
  CO_TRY(const auto stored, co_await client.kv_get(client.system_group(), kAccountPrefix + user, context_));
  if (!stored) co_return std::optional<Account>();
  CO_TRY(Account account, decode_account(*stored));
  co_return std::optional(std::move(account));
}

Task<Result<Shares>> ShareCatalog::change(std::function<Result<void>(Shares&)> edit) {
  using Kind = kv::Condition::Kind;
  client::Client& client = files_.client();
  for (int swaps = 0; swaps < kMaxSwaps; ++swaps) {
    CO_TRY(const auto old, co_await client.kv_get(client.system_group(), kSharesKey, context_));
    CO_TRY(Shares shares, decode_shares(old));
    CO_TRY(co_await load_accounts(shares));
    const Shares before = shares;
    CO_TRY(edit(shares));
    ++shares.revision;
    const size_t old_bytes = old ? old->size() : 0;
    if (old_bytes <= kMaxSplitBytes) shares.is_split = true;
    const bool overflows = !shares.is_split && shares.accounts.size() > kMaxUnsplitAccounts;
    kv::Batch batch{.conditions = {{kSharesKey, old ? Kind::equals : Kind::absent, old.value_or("")}},
                    .mutations = mutations_between(before, shares)};
    if (batch.mutations.back().value->size() > kMaxSharesBytes || overflows)
      co_return Error(Errc::too_large, "the shares have too many users in all; remove some, and allow groups instead");
    // Access can be taken away in a full pool.
    const bool grows = !old || file::encode(shares).size() > file::encode(before).size();
    const auto purpose = grows ? mem::Purpose::client : mem::Purpose::internal;
    const Result<void> swapped = co_await client.kv_batch(client.system_group(), std::move(batch), purpose, context_);
    if (swapped) co_await client.await_copies(client.system_group(), files_.loop().now(), context_.cancel);
    if (swapped) co_return shares;
    if (swapped.code() != Errc::condition_failed) co_return swapped.error();
  }
  co_return Error(Errc::busy, "others keep changing the shares; try again");
}

Task<file::Reply> ShareCatalog::call(Id128 file_system, file::Operation operation) {
  return files_.call(
      {.file_system = file_system, .caller = {.trusted = true, .smb = true}, .operation = std::move(operation)},
      context_);
}

Task<Result<bool>> ShareCatalog::choose_posix_acls(const Share& share, std::optional<bool> wanted) {
  CO_TRY(const Shares all, co_await read_head());
  const auto other = std::ranges::find(all.shares, share.file_system_id, &Share::file_system_id);
  if (other != all.shares.end()) co_return wanted.value_or(other->posix_acls);
  if (!wanted.value_or(!share.smb_only)) co_return false;
  const file::Reply acl = co_await call(share.file_system_id, file::op::GetXattr{kAclXattr});
  if (acl.status == file::Status::no_xattr) co_return true;
  CO_TRY(outcome_of(acl));
  if (!wanted.has_value()) co_return false;
  co_return Error(Errc::condition_failed,
                  fmt::format("file system '{}' has Windows ACLs, which would no longer protect its files; set POSIX "
                              "ACLs on a FUSE mount, and then run 'setfattr -x {}' on its top directory",
                              share.file_system, kAclXattr));
}

Task<Result<void>> ShareCatalog::prepare_top_directory(const Share& share, bool keeps_mode) {
  const Id128 file_system = share.file_system_id;
  CO_TRY(const Shares all, co_await read_head());
  if (std::ranges::count(all.shares, file_system, &Share::file_system_id) > 0) co_return Result<void>();
  const file::Reply acl = co_await call(file_system, file::op::GetXattr{kAclXattr});
  if (acl.status != file::Status::no_xattr) co_return outcome_of(acl);
  const file::Reply top = co_await call(file_system, file::op::GetAttributes());
  CO_TRY(outcome_of(top));
  // Programs save by replacing a file, which the sticky bit of a new file system allows only to its owner.
  if (!keeps_mode && top.file.after->mode == (file::kSticky | 0777))
    CO_TRY(outcome_of(co_await call(file_system, file::op::SetAttributes{{.mode = 0777}})));
  if (share.posix_acls) co_return Result<void>();
  co_return outcome_of(co_await call(file_system, file::op::SetXattr{kAclXattr, top_directory_acl()}));
}

// The two are in different groups. Whoever writes last has read the newest shares, or goes round again.
Task<Result<void>> ShareCatalog::apply_profile(Id128 file_system) {
  for (std::optional<bool> applied;;) {
    CO_TRY(const Shares all, co_await read_head());
    const bool smb_only = std::ranges::any_of(
        all.shares, [&](const Share& share) { return share.file_system_id == file_system && share.smb_only; });
    if (std::exchange(applied, smb_only) == smb_only) co_return Result<void>{};
    const file::Reply reply =
        co_await call(file_system, file::op::SetExport{std::string(file::kSmbOnlyExport), !smb_only});
    if (reply.status != file::Status::stale) CO_TRY(outcome_of(reply));
  }
}

}  // namespace cairn::smb
