#include "cli/encryption/luks_tools.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>

#include "base/fd.h"
#include "base/hex.h"
#include "base/rng.h"
#include "base/typed_text.h"
#include "cli/program.h"

namespace cairn::cli {

Result<std::string> run_luks_step(std::string_view step, const std::vector<std::string>& command,
                                  std::string_view input) {
  const Fd source(::memfd_create("input", MFD_CLOEXEC));
  if (!source || ::pwrite(source.get(), input.data(), input.size(), 0) != std::ssize(input))
    return error_from_errno(errno, "memfd_create");
  std::string output;
  const auto end = run_program(command, [&output](std::string_view piece) { output += piece; }, source.get());
  if (end && end->exit_code == 0) return std::string(trim_blanks(output));
  std::string why = end ? fmt::format("{} ended with {}: {}", command.front(), end->exit_code, trim_blanks(end->errors))
                        : end.error().message;
  std::ranges::replace(why, '\n', ' ');
  return Error(Errc::io_error, fmt::format("step '{}' failed: {}", step, why));
}

Result<void> write_system_file(const std::string& path, std::string_view text, int flags, mode_t mode) {
  const std::filesystem::path folder = std::filesystem::path(path).parent_path();
  std::error_code ignored;  // open() reports it
  std::filesystem::create_directories(folder, ignored);
  const Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | flags, mode));
  if (!file || ::write(file.get(), text.data(), text.size()) != std::ssize(text) || ::syncfs(file.get()) != 0)
    return error_from_errno(errno, "write " + path);
  return {};
}

std::string random_passphrase() {
  SystemRng rng;
  std::string text;
  for (int group = 0; group < 8; ++group) {
    std::array<std::byte, 4> bytes{};
    rng.fill(bytes);
    text.append(group == 0 ? "" : "-").append(to_hex(bytes));
  }
  return text;
}

}  // namespace cairn::cli
