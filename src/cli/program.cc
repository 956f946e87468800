#include "cli/program.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "cli/stop_signals.h"

namespace cairn::cli {
namespace {

class Pipe {
 public:
  Pipe() {
    if (::pipe2(ends_.data(), O_CLOEXEC) != 0) ends_ = {-1, -1};
  }
  ~Pipe() {
    for (const int end : ends_) {
      if (end >= 0) ::close(end);
    }
  }
  Pipe(const Pipe&) = delete;
  Pipe& operator=(const Pipe&) = delete;

  int read_end() const { return ends_[0]; }
  int write_end() const { return ends_[1]; }
  void close_write_end() { ::close(std::exchange(ends_[1], -1)); }

 private:
  std::array<int, 2> ends_{};
};

Failure failure_to_run(int error, const std::string& program) {
  if (error == ENOENT) return {Exit::error, "not_found", fmt::format("{} isn't installed", program)};
  return {Exit::error, "io_error", fmt::format("{} can't be started: {}", program, std::strerror(error))};
}

// False at the end.
bool read_piece(int from, const std::function<void(std::string_view)>& sink) {
  std::array<char, 4096> piece{};
  const ssize_t size = ::read(from, piece.data(), piece.size());
  if (size < 0) return errno == EINTR;
  sink({piece.data(), static_cast<size_t>(size)});
  return size > 0;
}

}  // namespace

std::expected<ProgramEnd, Failure> run_program(const std::vector<std::string>& arguments,
                                               const std::function<void(std::string_view)>& output, int input) {
  Pipe out;
  Pipe err;
  if (out.read_end() < 0 || err.read_end() < 0) return std::unexpected(failure_to_run(errno, arguments.front()));
  posix_spawn_file_actions_t actions;
  ::posix_spawn_file_actions_init(&actions);
  if (input >= 0) ::posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
  ::posix_spawn_file_actions_adddup2(&actions, out.write_end(), STDOUT_FILENO);
  ::posix_spawn_file_actions_adddup2(&actions, err.write_end(), STDERR_FILENO);
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  // posix_spawn() takes char* for historical reasons and writes nothing.
  for (const std::string& argument : arguments) argv.push_back(const_cast<char*>(argument.c_str()));
  argv.push_back(nullptr);
  pid_t child = 0;
  const int error = ::posix_spawnp(&child, argv.front(), &actions, nullptr, argv.data(), environ);
  ::posix_spawn_file_actions_destroy(&actions);
  if (error != 0) return std::unexpected(failure_to_run(error, arguments.front()));
  set_child_to_stop(child);
  out.close_write_end();
  err.close_write_end();

  ProgramEnd end;
  const auto note_error = [&end](std::string_view piece) { end.errors += piece; };
  std::array<pollfd, 2> open{
      {{.fd = out.read_end(), .events = POLLIN, .revents = 0}, {.fd = err.read_end(), .events = POLLIN, .revents = 0}}};
  while (open[0].fd >= 0 || open[1].fd >= 0) {
    if (::poll(open.data(), open.size(), -1) < 0) {
      if (errno == EINTR) continue;
      break;
    }
    if (open[0].revents != 0 && !read_piece(open[0].fd, output)) open[0].fd = -1;
    if (open[1].revents != 0 && !read_piece(open[1].fd, note_error)) open[1].fd = -1;
  }
  set_child_to_stop(0);
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  end.exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
  return end;
}

}  // namespace cairn::cli
