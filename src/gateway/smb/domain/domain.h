// The cluster's membership in an Active Directory domain, and the files that tell Samba of it. These are pure
// functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/status.h"

namespace cairn::smb {

inline constexpr uint32_t kDomainIdCount = 100'000'000;

struct Domain {
  uint64_t provider = 0;      // an identity::Id
  std::string user_prefix{};  // A user's outside id is this and its RID.
  std::string dns_name{};
  std::string workgroup{};
  std::string sid{};
  std::string computer = "cairn";
  uint32_t first_id = 1'000'000;  // A uid or gid is this plus the RID, so none is stored.
  std::string password{};
  std::string previous_password{};  // for the tickets that clients still hold
  std::string next_password{};      // during a change; the controllers may have it already
  int64_t joined_unix_ns = 0;
  int64_t changed_unix_ns = 0;  // of the password
  bool is_restored = false;     // A change of the password could lock out the cluster that made the backup.

  auto fields(this auto& self) {
    return std::tie(self.provider, self.user_prefix, self.dns_name, self.workgroup, self.sid, self.computer,
                    self.first_id, self.password, self.previous_password, self.next_password, self.joined_unix_ns,
                    self.changed_unix_ns, self.is_restored);
  }
  bool operator==(const Domain&) const = default;

  uint32_t last_id() const { return first_id + kDomainIdCount - 1; }
  bool has_id(uint64_t id) const { return id >= first_id && id <= last_id(); }
  // None: it is no user of this domain.
  std::optional<uint32_t> uid_of(std::string_view outside_id) const;
  // Then its names have no character that means something in Samba's configuration. Errors: invalid_argument.
  Result<void> check() const;

  // The part that a change of the password leaves as it is.
  Domain without_passwords() const;
  bool is_change_due(int64_t now_unix_ns) const;
  // Whether it has a previous password whose tickets have expired.
  bool has_expired_password(int64_t now_unix_ns) const;
  // Does nothing unless `accepted` is still the next password.
  void finish_change(const std::string& accepted, int64_t now_unix_ns);
};

// The ranges of ids that domains have had. Files and ACLs keep those ids after the cluster has left a domain.
struct DomainRanges {
  struct Range {
    std::string sid{};
    uint32_t first_id = 0;

    auto fields(this auto& self) { return std::tie(self.sid, self.first_id); }
    bool operator==(const Range&) const = default;
  };
  std::vector<Range> ranges{};  // oldest first

  // The domain's last one. For a new domain, that of an unused range, if there is one.
  uint32_t first_id_for(std::string_view sid) const;
  // Errors: condition_failed, if some of its ids last stood for other users.
  Result<void> check(const Domain& domain) const;
  void assign(const Domain& domain);
  void add_older(const DomainRanges& older);
};

// What winbind's last login to a controller has shown.
enum class ControllerState : uint8_t { unknown, reached, failed };
constexpr ControllerState last_value(ControllerState /*unused*/) { return ControllerState::failed; }
inline constexpr const char* kControllerAdvice =
    "winbind has not logged in to a domain controller; check the node's DNS and clock, and smb/winbindd.log in its "
    "data directory; if the computer account has been reset, run 'cairn domain join' again";

// Lines for smb.conf.
std::string domain_globals(const Domain& domain);
std::string krb5_conf(const Domain& domain);
// The key of a record in secrets.tdb.
std::string secrets_key(const Domain& domain, std::string_view name);
// Commands for tdbtool(8) that put the passwords into secrets.tdb, also while Samba runs.
std::string secrets_script(const Domain& domain);

}  // namespace cairn::smb
