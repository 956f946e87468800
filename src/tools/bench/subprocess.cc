#include "tools/bench/subprocess.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <utility>

#include "system/spawn.h"
#include "tools/bench/command_support.h"

namespace cairn::bench {
namespace {

constexpr int kSignalExitBase = 128;  // as shells report the end by a signal

// Like fork, but the child gets `signal` when its parent ends. With posix_spawn and setpriv, a child whose parent ends
// during its start would live on, and the supervisor would wait for it forever.
pid_t fork_tied(int signal) {
  std::fflush(nullptr);
  const pid_t parent = ::getpid();
  const pid_t pid = ::fork();
  if (pid != 0) return pid;
  ::prctl(PR_SET_PDEATHSIG, signal);
  if (::getppid() != parent) ::_exit(static_cast<int>(Exit::failed));
  return 0;
}

[[noreturn]] void execute(std::vector<std::string>& command, const Fd& output, const Fd& errors) {
  ::dup2(output.get(), STDOUT_FILENO);
  ::dup2(errors.get(), STDERR_FILENO);
  sigset_t none;
  sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  // Ctrl-C is for the supervisor: a node that stopped first would be reported as a failure.
  ::setsid();
  std::vector<std::string> environment;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    if (!std::string_view(*variable).starts_with("CAIRN_")) environment.emplace_back(*variable);
  }
  ::execve(command.front().c_str(), system::c_strings(command).data(), system::c_strings(environment).data());
  fmt::print(stderr, "can't run {}: {}\n", command.front(), std::strerror(errno));
  ::_exit(static_cast<int>(Exit::failed));
}

std::string content_of(const Fd& file) {
  std::string content;
  std::array<char, 4096> piece{};
  for (;;) {
    const ssize_t n = ::pread(file.get(), piece.data(), piece.size(), static_cast<off_t>(content.size()));
    if (n <= 0) return content;
    content.append(piece.data(), static_cast<size_t>(n));
  }
}

sigset_t supervised_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGCHLD);
  sigaddset(&signals, SIGTERM);
  for (const int signal : {SIGINT, SIGHUP, SIGQUIT}) {
    // One that is ignored, as under nohup, stays so.
    struct sigaction action{};
    if (::sigaction(signal, nullptr, &action) == 0 && action.sa_handler != SIG_IGN) sigaddset(&signals, signal);
  }
  return signals;
}

// The exit code of `child`. When one of the blocked `signals` asks to stop, the child gets `stop`, or with 0 that
// signal.
int await_child(pid_t child, const sigset_t& signals, int stop) {
  if (child < 0) return fail(Exit::failed, error_from_errno(errno, "fork"));
  int received = 0;
  int status = 0;
  while (::waitpid(child, &status, WNOHANG) == 0) {
    const int signal = ::sigwaitinfo(&signals, nullptr);
    if (signal <= 0 || signal == SIGCHLD) continue;
    received = signal;
    ::kill(child, stop != 0 ? stop : signal);
  }
  if (WIFEXITED(status)) return WEXITSTATUS(status);
  return kSignalExitBase + (received != 0 ? received : WTERMSIG(status));
}

[[noreturn]] void supervise(const std::function<int()>& work, const std::function<void()>& clean_up,
                            const sigset_t& signals) {
  // Not in the first process, which may have inherited children from a shell that it must not wait for.
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  const pid_t worker = fork_tied(SIGKILL);
  if (worker == 0) {
    const int code = work();
    std::fflush(nullptr);
    ::_exit(code);
  }
  const int code = await_child(worker, signals, SIGKILL);
  // Each descendant is killed by its parent's end.
  while (::wait(nullptr) > 0 || errno == EINTR) {
  }
  clean_up();
  ::_exit(code);
}

}  // namespace

Result<std::string> find_program(const std::string& name) {
  const std::string beside = system::program_beside(name);
  if (auto found = system::find_program(beside).or_else([&] { return system::find_program(name); })) return *found;
  return Error(Errc::not_found,
               fmt::format("{} is neither at {} nor in PATH: install it, or measure existing clusters with --target",
                           name, beside));
}

Result<Subprocess> Subprocess::start(std::vector<std::string> command) {
  Subprocess process;
  for (Fd* stream : {&process.output_, &process.errors_}) {
    *stream = Fd(::memfd_create("output", MFD_CLOEXEC));
    if (!*stream || ::fcntl(stream->get(), F_SETFL, O_APPEND) != 0) return error_from_errno(errno, "memfd_create");
  }
  const pid_t pid = fork_tied(SIGKILL);
  if (pid < 0) return error_from_errno(errno, "fork");
  if (pid == 0) execute(command, process.output_, process.errors_);
  process.pid_ = pid;
  return process;
}

Subprocess::Subprocess(Subprocess&& other) noexcept
    : pid_(std::exchange(other.pid_, 0)), output_(std::move(other.output_)), errors_(std::move(other.errors_)) {}

Subprocess::~Subprocess() {
  if (pid_ != 0) ::kill(pid_, SIGKILL);
  wait();
}

bool Subprocess::running() {
  if (pid_ != 0 && ::waitpid(pid_, nullptr, WNOHANG) != 0) pid_ = 0;
  return pid_ != 0;
}

void Subprocess::wait() {
  if (pid_ != 0) system::wait_for_exit(std::exchange(pid_, 0));
}

std::string Subprocess::output() const { return content_of(output_); }
std::string Subprocess::errors() const { return content_of(errors_); }

int run_supervised(const std::function<int()>& work, const std::function<void()>& clean_up) {
  std::signal(SIGCHLD, SIG_DFL);
  const sigset_t signals = supervised_signals();
  sigset_t before;
  ::sigprocmask(SIG_BLOCK, &signals, &before);
  const pid_t supervisor = fork_tied(SIGTERM);
  if (supervisor == 0) supervise(work, clean_up, signals);
  const int code = await_child(supervisor, signals, 0);
  if (supervisor < 0) clean_up();
  ::sigprocmask(SIG_SETMASK, &before, nullptr);
  if (code > kSignalExitBase) std::raise(code - kSignalExitBase);
  return code;
}

}  // namespace cairn::bench
