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
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <sstream>
#include <utility>

#include "tools/bench/command_support.h"

namespace cairn::bench {
namespace {

constexpr int kSignalExitBase = 128;  // as shells report the end by a signal

// Like fork, but the child gets `signal` when its parent ends.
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
  std::vector<char*> arguments;
  arguments.reserve(command.size() + 1);
  for (std::string& word : command) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  std::vector<char*> environment;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    if (!std::string_view(*variable).starts_with("CAIRN_")) environment.push_back(*variable);
  }
  environment.push_back(nullptr);
  ::execve(arguments.front(), arguments.data(), environment.data());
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
  std::error_code ignored;
  const std::filesystem::path own = std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path();
  const char* path = std::getenv("PATH");
  std::istringstream folders(path == nullptr ? "" : path);
  std::string folder = own;
  do {
    const std::filesystem::path program = std::filesystem::path(folder) / name;
    if (program.is_absolute() && ::access(program.c_str(), X_OK) == 0) return program.string();
  } while (std::getline(folders, folder, ':'));
  return Error(Errc::not_found,
               fmt::format("{} is neither in {} nor in PATH: install it, or measure existing clusters with --target",
                           name, own.string()));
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
  while (pid_ != 0 && ::waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) {
  }
  pid_ = 0;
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
