#include "gateway/smb/samba_config.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <ctime>
#include <initializer_list>

#include "base/hex.h"
#include "base/typed_text.h"
#include "file/codec.h"
#include "file/floating/address_store.h"
#include "object/directory.h"

namespace cairn::smb {
namespace {

constexpr std::string_view kFixedGlobals = R"(# cairnd writes this file, and overwrites all changes.
[global]
server string = Cairn
disable netbios = yes
server min protocol = SMB2_10
server max protocol = SMB3_11
ntlm auth = ntlmv2-only
map to guest = never
guest account = _nobody
restrict anonymous = 2
access based share enum = yes
# A password that a client had changed would hold on one node only.
check password script = /bin/false
load printers = no
printcap name = /dev/null
disable spoolss = yes
usershare max shares = 0
host msdfs = no
kernel change notify = no
enable core files = no
lock directory = /run/samba
state directory = /run/samba/state
cache directory = /run/samba/cache
private dir = /run/samba/private
logging = file
log file = /etc/samba/rpc.log
max log size = 4096
# Device numbers differ between nodes.
fileid:algorithm = fsname
# Stored Windows ACLs are not translated into POSIX ACLs, which can express only some of them.
acl_xattr:ignore system acls = yes
# Otherwise each new file would be executable.
map archive = no
# Otherwise Samba would drop a whole ACL for one unknown SID, and report success.
force unknown acl user = yes
# The mount shows POSIX ACLs in this form, and refuses one that it can't enforce. Samba's own mapping would approximate it.
nfs4acl_xattr:encoding = nfs
nfs4acl_xattr:version = 40
nfs4acl_xattr:nfs4_id_numeric = yes
nfs4acl_xattr:default acl style = posix
nfs4:acedup = dontcare
nfs4:chown = yes
fruit:encoding = native
fruit:metadata = stream
fruit:nfs_aces = no
fruit:veto_appledouble = no
kernel oplocks = no
kernel share modes = no
)";

// Both set the same parameters, including those that their ACL module changes when a client connects.
constexpr std::string_view kWithWindowsAcls = R"(vfs objects = fileid catia fruit streams_xattr acl_xattr shadow_copy2
create mask = 0666
directory mask = 0777
inherit acls = yes
dos filemode = yes
acl allow execute always = no
root preexec =
)";
// The file system applies default ACLs. Windows runs programs that have no execute bit. The signal makes smbd read
// these values again before the client's next request.
constexpr std::string_view kWithPosixAcls = R"(vfs objects = fileid catia fruit streams_xattr nfs4acl_xattr shadow_copy2
create mask = 0664
directory mask = 0775
inherit acls = no
dos filemode = no
acl allow execute always = yes
root preexec = kill -HUP %d
)";

std::string_view yes_or_no(bool value) { return value ? "yes" : "no"; }

bool can_log_in(const Account& account) {
  std::array<std::byte, 16> hash{};
  return object::check_directory_name("a user", account.user) && account.uid != 0 &&
         (account.nt_hash == kVerifiedByDomain || from_hex(account.nt_hash, hash));
}

// Samba would take a user called "S-1-1-0" for everybody. The list begins with nobody, since an empty one admits all.
std::string users_of(const Shares& shares, const Share& share, std::initializer_list<Role> roles) {
  std::string list = "S-1-0-0";
  for (const Grant& grant : share.grants) {
    const Account* account = shares.find_account(grant.user);
    if (account != nullptr && can_log_in(*account) && std::ranges::count(roles, grant.role) > 0)
      list += fmt::format(" S-1-22-1-{}", account->uid);
  }
  return list;
}

// Every parameter is always written: a share that is in use keeps the value of one that is left out.
std::string share_section(const Shares& shares, const Share& share) {
  return fmt::format(R"(
[{name}]
available = yes
path = {path}
read only = no
valid users = {all}
read list = {readers}
admin users = {administrators}
server smb encrypt = {encrypt}
oplocks = {caches}
level2 oplocks = {caches}
durable handles = {caches}
posix locking = {shared}
strict locking = {strict}
fileid:mntdir allow = {path}
shadow:mountpoint = {path}
shadow:snapdir = {snapshots}
{acls})",
                     fmt::arg("name", share.name), fmt::arg("path", mount_point_of(share.file_system_id)),
                     fmt::arg("all", users_of(shares, share, {Role::read_only, Role::read_write, Role::administrator})),
                     fmt::arg("readers", users_of(shares, share, {Role::read_only})),
                     fmt::arg("administrators", users_of(shares, share, {Role::administrator})),
                     fmt::arg("encrypt", share.encrypted ? "required" : "default"),
                     fmt::arg("caches", yes_or_no(share.smb_only)), fmt::arg("shared", yes_or_no(!share.smb_only)),
                     fmt::arg("strict", share.smb_only ? "auto" : "yes"),
                     fmt::arg("acls", share.posix_acls ? kWithPosixAcls : kWithWindowsAcls),
                     fmt::arg("snapshots", file::kSnapshotsName));
}

// MS-DTYP 2.4.2.2, with one sub-authority.
std::string binary_sid(uint8_t authority, uint32_t relative_id) {
  return std::string("\1\1\0\0\0\0\0", 7) + file::encode(authority, relative_id);
}

// MS-DTYP 2.4.4.2.
std::string allowing_ace(uint8_t flags, uint32_t rights, const std::string& sid) {
  return file::encode(uint8_t{0}, flags, static_cast<uint16_t>(8 + sid.size()), rights) + sid;
}

}  // namespace

std::string mount_point_of(Id128 file_system) { return "/run/cairn/files/" + file_system.to_string(); }

bool is_wildcard(const Address& address) {
  return file::host_text(address) == "0.0.0.0" || file::host_text(address) == "::";
}

Address reachable(const Address& listener) {
  if (!is_wildcard(listener)) return listener;
  return *Address::parse(listener.is_ipv4() ? "127.0.0.1" : "::1", listener.port());
}

std::string smb_conf(const Site& site, const Shares& shares, const std::set<std::string>& withdrawn) {
  const Address at = Address::parse(site.address).value_or(Address::loopback(0));
  std::string text(kFixedGlobals);
  text += site.domain && site.domain->check() ? domain_globals(*site.domain)
                                              : "server role = standalone server\nnetbios name = CAIRN\n";
  text += fmt::format("passdb backend = smbpasswd:{}\nsmb ports = {}\nserver signing = {}\nclustering = {}\n",
                      kPasswordFile, at.port(), site.requires_signing ? "mandatory" : "default",
                      yes_or_no(site.runs_ctdb()));
  // Samba would offer further channels at addresses that can move to another node.
  text += fmt::format("server multi channel support = {}\n", yes_or_no(!site.runs_ctdb()));
  if (!is_wildcard(at)) {
    // Without a netmask, Samba accepts only an address that an interface has, which 127.0.0.2 is not.
    text += fmt::format("interfaces = {}{}\nbind interfaces only = yes\n", file::host_text(at),
                        at.is_loopback() && at.is_ipv4() ? "/8" : "");
  }
  // The modules for files have nothing to do there.
  text += "\n[IPC$]\nvfs objects =\npath = /run/samba\n";
  std::set<std::string> served;
  for (const Share& share : shares.shares) {
    if (check_share_name(share.name) && served.insert(lower_case(share.name)).second)
      text += share_section(shares, share);
  }
  for (const std::string& name : withdrawn) {
    if (check_share_name(name) && served.insert(lower_case(name)).second)
      text += fmt::format("\n[{}]\navailable = no\n", name);
  }
  return text;
}

// No user's name begins with an underscore, so one may be called "root" or "nobody" without being that.
std::string passwd_file(const Shares& shares) {
  std::string text = fmt::format("_root:x:0:0::/:/bin/false\n_nobody:x:{0}:{0}::/:/bin/false\n", kNobodyUid);
  for (const Account& account : shares.accounts) {
    if (can_log_in(account)) text += fmt::format("{}:x:{}:{}::/:/bin/false\n", account.user, account.uid, kUsersGid);
  }
  return text;
}

// A group whose name is taken, or is not safe here, is named by its gid.
std::string group_file(const std::vector<UnixGroup>& groups) {
  std::string text = fmt::format("root:x:0:\nusers:x:{}:\nnogroup:x:{}:\n", kUsersGid, kNobodyUid);
  for (const UnixGroup& group : groups) {
    const bool is_usable = object::check_directory_name("a group", group.name) && group.name != "root" &&
                           group.name != "users" && group.name != "nogroup";
    std::string members;
    for (const std::string& user : group.members) {
      if (object::check_directory_name("a user", user)) members.append(members.empty() ? "" : ",").append(user);
    }
    text += fmt::format("{}:x:{}:{}\n", is_usable ? group.name : fmt::format("_{}", group.gid), group.gid, members);
  }
  return text;
}

// smbpasswd(5): no LAN Manager hash, and a password that doesn't expire.
std::string smbpasswd_file(const Shares& shares) {
  std::string text;
  for (const Account& account : shares.accounts) {
    if (!can_log_in(account) || account.nt_hash == kVerifiedByDomain) continue;
    text += fmt::format("{}:{}:{}:{}:[UX         ]:LCT-00000001:\n", account.user, account.uid, std::string(32, 'X'),
                        account.nt_hash);
  }
  return text;
}

std::string machine_sid(Id128 cluster) {
  const auto numbers = std::bit_cast<std::array<uint32_t, 4>>(cluster.bytes);
  return fmt::format("S-1-5-21-{}-{}-{}", numbers[0], numbers[1], numbers[2]);
}

// Version 1 of Samba's xattr_NTACL: two version numbers, a pointer, and a security descriptor (MS-DTYP 2.4.6) whose
// offsets count from the start of the value.
std::string top_directory_acl() {
  constexpr uint8_t kInherited = 0x03;  // by files and directories
  constexpr uint8_t kOnlyInherited = 0x0b;
  constexpr uint32_t kFullControl = 0x1f01ff;
  constexpr uint32_t kModify = 0x1301bf;
  constexpr uint16_t kSelfRelativeWithDacl = 0x8004;
  constexpr uint32_t kOwnerAt = 28;
  const std::string local_system = binary_sid(5, 18);
  const std::string aces = allowing_ace(kInherited, kModify, binary_sid(1, 0)) +           // Everyone
                           allowing_ace(kOnlyInherited, kFullControl, binary_sid(3, 0)) +  // Creator Owner
                           allowing_ace(kInherited, kFullControl, local_system);
  const auto sid_bytes = static_cast<uint32_t>(local_system.size());
  return file::encode(uint16_t{1}, uint16_t{1}, uint32_t{0x20000}) +
         file::encode(uint16_t{1}, kSelfRelativeWithDacl, kOwnerAt, kOwnerAt + sid_bytes, uint32_t{0},
                      kOwnerAt + 2 * sid_bytes) +
         local_system + local_system + file::encode(uint16_t{2}, static_cast<uint16_t>(8 + aces.size()), uint32_t{3}) +
         aces;
}

std::string ctdb_conf(const Site& site) {
  return fmt::format(R"([logging]
  log level = NOTICE
[cluster]
  node address = {}
  cluster lock = !{}
  leader timeout = 3
[database]
  volatile database directory = /run/ctdb/volatile
  persistent database directory = /run/ctdb/persistent
  state database directory = /run/ctdb/state
[failover]
  disabled = true
[legacy]
  realtime scheduling = false
)",
                     site.ctdb_address, kLockScript);
}

std::string lock_script(const Site& site) {
  return fmt::format("#!/bin/sh\nexec {} smb-lock '{}' {}/cluster_key\n", kProgramLink, site.srpc_address,
                     kDataDirectory);
}

// By default, CTDB takes 25 s to notice a dead node, and shuts out for 5 minutes one that has failed in a recovery.
// The limit must exceed the lease of Samba's mounts (gateway/fuse/handlers.cc).
std::string ctdb_tunables() {
  return "KeepaliveInterval=1\nKeepaliveLimit=10\nRecoveryBanPeriod=10\nRerecoveryTimeout=2\n";
}

}  // namespace cairn::smb
