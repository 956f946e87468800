#include "cluster/etcd/child_process.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <fstream>
#include <sstream>
#include <utility>

#include "base/assert.h"
#include "base/fd.h"
#include "system/spawn.h"

namespace cairn::cluster {
namespace {

bool ends_within(pid_t pid, Duration limit) {
  const Fd process(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0)));
  pollfd ended{.fd = process.get(), .events = POLLIN, .revents = 0};
  return ::poll(&ended, 1, static_cast<int>(limit.ms())) == 1;
}

}  // namespace

Result<std::optional<std::string>> output_of(std::vector<std::string> command, Duration limit) {
  // Unlike a pipe, a file in memory never blocks the child, and it works while the disk is full.
  const Fd output(::memfd_create("output", MFD_CLOEXEC));
  if (!output) return error_from_errno(errno, "memfd_create");
  const std::string path = "/proc/self/fd/" + std::to_string(output.get());
  ChildProcess process;
  TRY(process.start(std::move(command), path));
  if (!process.succeeds_within(limit)) return std::optional<std::string>();
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return std::optional(text.str());
}

Result<void> ChildProcess::start(std::vector<std::string> command, const std::string& log_path) {
  ASSERT(pid_ == 0);
  // posix_spawn can't set the parent-death signal.
  const auto setpriv = system::find_program("setpriv");
  if (!setpriv) return Error(Errc::not_found, "setpriv is missing: install the package util-linux");
  const std::string action = "start " + command.front();
  command.insert(command.begin(), {*setpriv, "--pdeathsig", "KILL", "--"});
  std::vector<std::string> environment;
#if defined(__aarch64__)
  // etcd 3.4 asks for it on this architecture.
  environment.emplace_back("ETCD_UNSUPPORTED_ARCH=arm64");
#endif
  const Fd input(::open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (!input) return error_from_errno(errno, action);
  const Fd log(::open(log_path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  if (!log) return error_from_errno(errno, action);
  // Ctrl-C is for the node, which stops its child when it no longer needs it.
  const auto child = system::spawn(std::move(command), {.input = input.get(),
                                                        .output = log.get(),
                                                        .errors = log.get(),
                                                        .environment = environment,
                                                        .is_detached = true});
  if (!child) return error_from_errno(child.error(), action);
  pid_ = *child;
  return {};
}

bool ChildProcess::running() {
  if (pid_ != 0 && ::waitpid(pid_, nullptr, WNOHANG) != 0) pid_ = 0;
  return pid_ != 0;
}

bool ChildProcess::succeeds_within(Duration limit) {
  ASSERT(pid_ != 0);
  int status = 0;
  if (!ends_within(pid_, limit) || ::waitpid(pid_, &status, 0) != pid_) {
    stop();
    return false;
  }
  pid_ = 0;
  return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

void ChildProcess::stop(Duration grace) {
  if (!running()) return;
  ::kill(pid_, SIGTERM);
  if (!ends_within(pid_, grace)) ::kill(pid_, SIGKILL);
  system::wait_for_exit(std::exchange(pid_, 0));
}

}  // namespace cairn::cluster
