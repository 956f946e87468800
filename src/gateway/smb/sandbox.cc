#include "gateway/smb/sandbox.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/capability.h>
#include <mntent.h>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <ranges>
#include <vector>

#include "base/fd.h"
#include "gateway/smb/plan.h"
#include "gateway/smb/samba_config.h"

namespace cairn::smb {
namespace {

namespace fs = std::filesystem;

bool is_installed(const char* program) { return ::access(program, X_OK) == 0; }

bool has_vfs_modules() {
  std::error_code ignored;
  // Below the directory of the machine's architecture.
  return std::ranges::any_of(fs::directory_iterator("/usr/lib", ignored), [&](const fs::directory_entry& entry) {
    return fs::exists(entry.path() / "samba/vfs/shadow_copy2.so", ignored);
  });
}

bool may_mount() {
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  return ::syscall(SYS_capget, &header, sets.data()) == 0 && (sets[0].effective & (1U << CAP_SYS_ADMIN)) != 0;
}

std::vector<std::string> mount_points() {
  std::vector<std::string> paths;
  FILE* table = ::setmntent("/proc/self/mounts", "re");
  if (table == nullptr) return paths;
  while (const mntent* entry = ::getmntent(table)) paths.emplace_back(entry->mnt_dir);
  ::endmntent(table);
  return paths;
}

bool is_within(const std::string& path, const std::string& directory) {
  return directory == "/" || path == directory || path.starts_with(directory + "/");
}

// A copy of a mount would keep its file system busy after the machine has unmounted it.
void drop_unneeded_mounts(const std::string& data_directory, const std::string& program) {
  constexpr std::array kSystemDirectories = {"/bin", "/dev", "/lib", "/lib64", "/proc", "/sbin", "/sys", "/usr"};
  const std::vector<std::string> paths = mount_points();
  for (const std::string& path : paths | std::views::reverse) {
    const bool needed = is_within(data_directory, path) || is_within(program, path) ||
                        std::ranges::any_of(kSystemDirectories, [&](const char* top) { return is_within(path, top); });
    if (!needed) ::umount2(path.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  }
}

Result<void> mount_at(const std::string& path, const char* source, const char* type, unsigned long flags,
                      const char* options = nullptr) {
  if (::mount(source, path.c_str(), type, flags, options) == 0) return {};
  return error_from_errno(errno, fmt::format("mounting {} in Samba's namespace", path));
}

Result<void> cover_with_tmpfs(const char* path) {
  return mount_at(path, "tmpfs", "tmpfs", MS_NOSUID | MS_NODEV, "mode=755");
}

Result<void> make_directory(const std::string& path, mode_t mode = 0755) {
  if (::mkdir(path.c_str(), mode) == 0) return {};
  return error_from_errno(errno, "creating " + path);
}

Result<void> make_link(const std::string& path, const std::string& target) {
  if (::symlink(target.c_str(), path.c_str()) == 0) return {};
  return error_from_errno(errno, "creating " + path);
}

Result<void> make_run(const std::string& data_directory) {
  // It may be below /run.
  const Fd data(::open(data_directory.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  if (!data) return error_from_errno(errno, "opening " + data_directory);
  TRY(cover_with_tmpfs("/run"));
  for (const char* path : {"/run/cairn", "/run/cairn/files", kDataDirectory, "/run/samba", "/run/samba/state",
                           "/run/samba/cache", "/run/ctdb"})
    TRY(make_directory(path));
  for (const char* path : {"/run/samba/private", "/run/ctdb/volatile", "/run/ctdb/persistent", "/run/ctdb/state"})
    TRY(make_directory(path, 0700));
  return mount_at(kDataDirectory, fmt::format("/proc/self/fd/{}", data.get()).c_str(), nullptr, MS_BIND | MS_REC);
}

Result<void> make_etc() {
  const std::string libraries = read_file("/etc/ld.so.cache");
  const std::string time_zone = read_file("/etc/localtime");
  std::array<char, 256> host{};
  ::gethostname(host.data(), host.size() - 1);
  TRY(cover_with_tmpfs("/etc"));
  TRY(replace_file("/etc/ld.so.cache", libraries, 0644));
  TRY(replace_file("/etc/localtime", time_zone, 0644));
  TRY(replace_file("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\nservices: files\n", 0644));
  TRY(replace_file("/etc/hosts", fmt::format("127.0.0.1 localhost {}\n", host.data()), 0644));
  TRY(replace_file("/etc/passwd", passwd_file({}), 0644));
  TRY(replace_file("/etc/group", group_file({}), 0644));
  TRY(make_link("/etc/mtab", "/proc/self/mounts"));
  for (const char* path : {kConfigDirectory, "/etc/ctdb", "/etc/ctdb/events", "/etc/ctdb/events/legacy"})
    TRY(make_directory(path));
  return mount_at(kConfigDirectory, (std::string(kDataDirectory) + kOwnDirectory).c_str(), nullptr, MS_BIND);
}

}  // namespace

Result<void> check_requirements(bool runs_ctdb) {
  std::vector<std::string> lacks;
  if (!is_installed(kSmbd) || !is_installed(kSmbcontrol) || !is_installed(kNet) || !has_vfs_modules())
    lacks.emplace_back("Samba (apt-get install samba samba-vfs-modules)");
  if (runs_ctdb && (!is_installed(kCtdbd) || !is_installed(kCtdb)))
    lacks.emplace_back("CTDB, as it is part of a cluster (apt-get install ctdb)");
  if (const Fd device(::open("/dev/fuse", O_RDWR | O_CLOEXEC)); !device)
    lacks.emplace_back("/dev/fuse (run 'modprobe fuse', or give the container that device)");
  if (::geteuid() != 0 || !may_mount())
    lacks.emplace_back("the rights to mount and to act as any user (run cairnd as root, with CAP_SYS_ADMIN)");
  if (lacks.empty()) return {};
  return Error(Errc::unsupported, fmt::format("to serve SMB, this node needs {}", fmt::join(lacks, ", and ")));
}

Result<int> run_in_pid_namespace(const std::function<int()>& first_process) {
  ::prctl(PR_SET_NAME, "cairnd");  // It was started as /proc/PID/exe.
  sigset_t awaited;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGTERM);
  sigaddset(&awaited, SIGCHLD);
  ::sigprocmask(SIG_BLOCK, &awaited, nullptr);
  const Fd parent(static_cast<int>(::syscall(SYS_pidfd_open, ::getpid(), 0)));
  const pid_t child = ::unshare(CLONE_NEWPID) == 0 ? ::fork() : -1;
  if (child < 0) return error_from_errno(errno, "creating a PID namespace for Samba");
  if (child == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    pollfd died_before{.fd = parent.get(), .events = POLLIN, .revents = 0};
    ::_exit(::poll(&died_before, 1, 0) == 1 ? 1 : first_process());
  }
  int status = 0;
  while (::waitpid(child, &status, WNOHANG) == 0) {
    if (::sigwaitinfo(&awaited, nullptr) == SIGTERM) ::kill(child, SIGTERM);
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : 1;
}

Result<void> enter_mount_namespace(const std::string& data_directory) {
  std::error_code failed;
  const std::string data = fs::canonical(data_directory, failed);
  if (failed) return error_from_errno(failed.value(), "opening " + data_directory);
  ::umask(022);
  if (::chdir("/") != 0 || ::unshare(CLONE_NEWNS) != 0)
    return error_from_errno(errno, "creating a mount namespace for Samba");
  // First of all, so that nothing below reaches the machine's own mounts.
  TRY(mount_at("/", nullptr, nullptr, MS_REC | MS_PRIVATE));
  drop_unneeded_mounts(data, fs::read_symlink("/proc/self/exe", failed));
  TRY(mount_at("/proc", "proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC));
  TRY(make_run(data));
  TRY(make_etc());
  // Samba uses some of its default paths whatever it is told.
  for (const char* path : {"/var/lib/samba", "/var/cache/samba", "/var/log/samba", "/var/lib/ctdb", "/var/log/ctdb"}) {
    if (fs::is_directory(path, failed)) TRY(cover_with_tmpfs(path));
  }
  // This process is the first of its namespace. The link outlasts a package upgrade.
  return make_link(kProgramLink, "/proc/1/exe");
}

bool is_mount_point(const std::string& path) { return std::ranges::count(mount_points(), path) > 0; }

}  // namespace cairn::smb
