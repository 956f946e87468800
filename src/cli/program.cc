#include "cli/program.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "base/fd.h"
#include "cli/stop_signals.h"
#include "system/spawn.h"

namespace cairn::cli {
namespace {

struct Pipe {
  Pipe() {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) return;
    read_end = Fd(ends[0]);
    write_end = Fd(ends[1]);
  }

  Fd read_end;
  Fd write_end;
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
  if (!out.read_end || !err.read_end) return failure_to_run(errno, arguments.front());
  const auto child =
      system::spawn(arguments, {.input = input, .output = out.write_end.get(), .errors = err.write_end.get()});
  if (!child) return failure_to_run(child.error(), arguments.front());
  set_child_to_stop(*child);
  out.write_end.reset();
  err.write_end.reset();

  ProgramEnd end;
  const auto note_error = [&end](std::string_view piece) { end.errors += piece; };
  std::array<pollfd, 2> open{{{.fd = out.read_end.get(), .events = POLLIN, .revents = 0},
                              {.fd = err.read_end.get(), .events = POLLIN, .revents = 0}}};
  while (open[0].fd >= 0 || open[1].fd >= 0) {
    if (::poll(open.data(), open.size(), -1) < 0) {
      if (errno == EINTR) continue;
      break;
    }
    if (open[0].revents != 0 && !read_piece(open[0].fd, output)) open[0].fd = -1;
    if (open[1].revents != 0 && !read_piece(open[1].fd, note_error)) open[1].fd = -1;
  }
  set_child_to_stop(0);
  end.exit_code = system::wait_for_exit(*child);
  return end;
}

}  // namespace cairn::cli
