// The sandbox in which Samba runs: a PID namespace and a mount namespace.
//
// When its first process ends, however that happens, the kernel ends all others and drops all mounts. It has an /etc
// and a /run of its own, so Samba sees Cairn's users as the machine's accounts, and sees nothing of a system's Samba.
// It is no security boundary: Samba runs as root.
#pragma once

#include <functional>
#include <string>

#include "base/status.h"

namespace cairn::smb {

inline constexpr const char* kSmbd = "/usr/sbin/smbd";
inline constexpr const char* kSmbcontrol = "/usr/bin/smbcontrol";
inline constexpr const char* kSmbstatus = "/usr/bin/smbstatus";
inline constexpr const char* kNet = "/usr/bin/net";
inline constexpr const char* kCtdbd = "/usr/sbin/ctdbd";
inline constexpr const char* kCtdb = "/usr/bin/ctdb";

// Errors: unsupported, naming all that this machine or this process lacks.
Result<void> check_requirements(bool runs_ctdb);

// Runs `first_process` in a new PID namespace, passes SIGTERM on to it, and returns its exit code. It dies with the
// caller.
Result<int> run_in_pid_namespace(const std::function<int()>& first_process);

// In that process: makes the mount namespace, with the paths of samba_config.h.
Result<void> enter_mount_namespace(const std::string& data_directory);

// It does not touch the mount, which may hang.
bool is_mount_point(const std::string& path);

}  // namespace cairn::smb
