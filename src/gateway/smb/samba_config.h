// The content of the files that configure Samba and CTDB. These are pure functions.
//
// Of what users choose, only a share's name gets into smb.conf, where `%`, brackets and line ends have a meaning and
// can't be escaped. Users appear there as numbers, file systems as ids, and all paths are those of the sandbox.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "gateway/smb/plan.h"
#include "reactor/address.h"

namespace cairn::smb {

// Paths within the sandbox.
inline constexpr const char* kConfigDirectory = "/etc/samba";  // kOwnDirectory
inline constexpr const char* kDataDirectory = "/run/cairn/data";
inline constexpr const char* kProgramLink = "/run/cairn/cairnd";
inline constexpr const char* kPasswordFile = "/run/samba/private/smbpasswd";
inline constexpr const char* kLockScript = "/etc/ctdb/lock";
std::string mount_point_of(Id128 file_system);

inline constexpr const char* kAclXattr = "security.NTACL";

// `withdrawn`: names that are no longer served. Samba keeps a share that is in use if its section just disappears.
// What has a name that the catalog would refuse is left out of all files.
std::string smb_conf(const Site& site, const Shares& shares, const std::set<std::string>& withdrawn);
std::string passwd_file(const Shares& shares);
std::string group_file(const std::vector<UnixGroup>& groups);
std::string smbpasswd_file(const Shares& shares);
// The same on all nodes, since the SIDs in ACLs begin with it.
std::string machine_sid(Id128 cluster);
// The value of kAclXattr: everybody may modify files, and whoever creates one has full control of it.
std::string top_directory_acl();

std::string ctdb_conf(const Site& site);
// CTDB insists that all nodes have the same command for the cluster lock, so this node's address is in a script.
std::string lock_script(const Site& site);
std::string ctdb_tunables();

bool is_wildcard(const Address& address);
// Where this machine reaches a listener.
Address reachable(const Address& listener);

}  // namespace cairn::smb
