#include "gateway/fuse/watchdog.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>

namespace cairn::fuse {
namespace {

// The open file stays bound to this connection, also when a later mount gets its number.
Fd open_abort_file(const std::string& directory) {
  struct statx found{};
  if (::statx(AT_FDCWD, directory.c_str(), AT_STATX_DONT_SYNC, 0, &found) != 0) return {};
  // Otherwise it has been unmounted already, and this is somebody else's file system.
  if ((found.stx_attributes & STATX_ATTR_MOUNT_ROOT) == 0 || found.stx_dev_major != 0) return {};
  const std::string name = fmt::format("{}/abort", found.stx_dev_minor);
  const Fd kind(::fsopen("fusectl", 0));
  const bool may_mount = ::fsconfig(kind.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) == 0;
  const Fd connections(may_mount ? ::fsmount(kind.get(), 0, 0) : ::open("/sys/fs/fuse/connections", O_PATH));
  return Fd(::openat(connections.get(), name.c_str(), O_WRONLY));
}

void watch_parent(const std::string& directory, int socket, pid_t parent) {
  sigset_t signals;
  ::sigfillset(&signals);
  ::sigprocmask(SIG_BLOCK, &signals, nullptr);
  ::prctl(PR_SET_NAME, "cairn-watchdog");
  ::prctl(PR_SET_PDEATHSIG, SIGUSR1);
  ::dup2(socket, STDIN_FILENO);
  ::closefrom(STDOUT_FILENO);
  char mounted = 0;
  if (::chdir("/") != 0 || ::read(STDIN_FILENO, &mounted, 1) != 1) return;
  const Fd abort_file = open_abort_file(directory);
  // Not earlier: under autofs, other process groups wait at the mount point until the mount command has ended.
  ::setsid();
  ::close(STDIN_FILENO);
  // The signal comes when the main thread ends, and names its process as the sender.
  siginfo_t signal{};
  while (::sigwaitinfo(&signals, &signal) != SIGUSR1 || signal.si_pid != parent) signal = {};
  (void)!::write(abort_file.get(), "1", 1);
}

}  // namespace

Watchdog::Watchdog(const std::string& directory) {
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0) return;
  socket_ = Fd(ends[0]);
  const Fd other_end(ends[1]);
  const pid_t parent = ::getpid();
  child_ = ::fork();
  if (child_ != 0) return;
  watch_parent(directory, other_end.get(), parent);
  ::_exit(0);
}

Watchdog::~Watchdog() {
  if (child_ < 0) return;
  ::kill(child_, SIGKILL);
  ::waitpid(child_, nullptr, 0);
}

void Watchdog::arm() const {
  char byte = 0;
  if (::send(socket_.get(), &byte, 1, MSG_NOSIGNAL) == 1) (void)!::read(socket_.get(), &byte, 1);
}

}  // namespace cairn::fuse
