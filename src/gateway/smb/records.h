// Shares and the SMB accounts of users, as the system group stores them. `fields()` is for file/codec.h.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "file/packed.h"
#include "gateway/smb/domain/domain.h"

namespace cairn::smb {

inline constexpr size_t kMaxShares = 256;
inline constexpr size_t kMaxShareNameBytes = 63;
inline constexpr size_t kMaxAccounts = 20'000;

// Above what Debian gives to people, and below the ranges of containers.
inline constexpr uint32_t kFirstAssignedUid = 70'000;
// Samba makes a SID's last 32 bits of twice the uid.
inline constexpr uint32_t kMaxUid = 2'000'000'000;
inline constexpr uint32_t kNobodyUid = 65'534;
// The group of all accounts. Debian calls it "users".
inline constexpr uint32_t kUsersGid = 100;

// Stands for the NT hash of a user whom the domain verifies. It is never stored.
inline constexpr const char* kVerifiedByDomain = "domain";

// What SMB knows of a user. A user has one from its first password or share on.
struct Account {
  std::string user{};
  Id128 user_id{};  // tells the user from a later one of the same name
  uint32_t uid = 0;
  std::string nt_hash{};  // 32 hexadecimal digits; empty: there is no password

  auto fields(this auto& self) { return std::tie(self.user, self.user_id, self.uid, self.nt_hash); }
};

// Derived from an identity::Group and its users, and never stored.
struct UnixGroup {
  std::string name{};
  uint32_t gid = 0;
  std::vector<std::string> members{};  // ascending

  auto fields(this auto& self) { return std::tie(self.name, self.gid, self.members); }
  bool operator==(const UnixGroup&) const = default;
};

// An administrator acts as root, so no ACL keeps it out.
enum class Role : uint8_t { read_only, read_write, administrator };
constexpr Role last_value(Role /*unused*/) { return Role::administrator; }

struct Grant {
  std::string user{};
  Role role = Role::read_write;

  auto fields(this auto& self) { return std::tie(self.user, self.role); }
  bool operator==(const Grant&) const = default;
};

struct GroupGrant {
  uint64_t group = 0;  // an identity::Id
  Role role = Role::read_write;

  auto fields(this auto& self) { return std::tie(self.group, self.role); }
  bool operator==(const GroupGrant&) const = default;
};

struct Share {
  std::string name{};
  int64_t created_unix_ns = 0;
  std::string file_system{};
  Id128 file_system_id{};
  bool smb_only = false;  // Invariant: the same in all shares of a file system
  bool encrypted = false;
  std::vector<Grant> grants{};       // Invariant: each has an account
  std::vector<GroupGrant> groups{};  // stored after all shares
  // Samba maps Windows ACLs to POSIX ACLs, and stores none of its own.
  bool posix_acls = false;  // Invariant: the same in all shares of a file system

  auto fields(this auto& self) {
    return std::tuple_cat(
        std::tie(self.name, self.created_unix_ns, self.file_system, self.file_system_id, self.smb_only),
        file::tie_packed<1>(self.encrypted, self.posix_acls), std::tie(self.grants));
  }
};

// Every change swaps one record, which keeps names and uids unique. Once it is split, each account has another.
struct Shares {
  uint64_t revision = 0;  // also grows when a user with an account is disabled or enabled, or its groups change
  uint32_t next_uid = kFirstAssignedUid;
  uint16_t ctdb_port = 0;           // CTDB wants the same on all nodes
  std::vector<Account> accounts{};  // by user
  std::vector<Share> shares{};      // by name
  // The cluster whose machine SID the ACLs of restored files contain. Zero: this one. It is
  // stored after the other fields.
  Id128 sid_cluster{};
  bool is_split = false;  // the accounts are stored in records of their own
  std::optional<Domain> domain{};
  DomainRanges domain_ranges{};  // the same, and is stored last

  auto fields(this auto& self) {
    return std::tie(self.revision, self.next_uid, self.ctdb_port, self.accounts, self.shares);
  }

  const Account* find_account(std::string_view user) const;
  bool has_group_grants() const;
  // SMB ignores the case of a share's name, and so does this. Errors: not_found.
  Result<Share*> find_share(std::string_view name);

  // Errors: invalid_argument, already_exists, condition_failed, too_large.
  Result<void> add_share(Share share);
  // The user's account, which is made if there is none. Errors: already_exists, too_large.
  Result<Account*> ensure_account(const std::string& user, Id128 user_id);
  // Errors: invalid_argument, already_exists.
  Result<void> set_uid(Account& account, uint64_t uid) const;
  // For a member, it replaces only the password. Errors: invalid_argument, condition_failed.
  Result<void> join(Domain joined);
  // Before resolve(): these become the only accounts that have uids of the domain.
  void set_domain_accounts(const std::vector<Account>& members);
  // With its grants.
  void remove_account(const std::string& user);
  // Keeps only the accounts of these users, and turns the grants to their groups into grants to them. A user's own
  // grant counts alone; otherwise its groups' widest does. Each user's groups are ascending.
  void resolve(const std::map<Id128, std::vector<uint64_t>>& groups_by_user);
};

// Such a name has no character that means something in Samba's configuration. Errors: invalid_argument.
Result<void> check_share_name(std::string_view name);

// What NTLM proves the knowledge of: MD4 of the password in UTF-16. Errors: invalid_argument.
Result<std::string> nt_hash_of(std::string_view password);

}  // namespace cairn::smb
