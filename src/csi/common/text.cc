#include "csi/common/text.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "base/fd.h"

namespace cairn::csi {

Result<std::string> read_text(const std::string& path) {
  const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file) return error_from_errno(errno, "open " + path);
  std::string text;
  std::array<char, 4096> piece{};
  while (const ssize_t bytes = ::read(file.get(), piece.data(), piece.size())) {
    if (bytes < 0) return error_from_errno(errno, "read " + path);
    text.append(piece.data(), bytes);
  }
  text.erase(text.find_last_not_of(" \t\r\n") + 1);
  return text;
}

Result<void> write_text(const std::string& path, std::string_view text) {
  const Fd file(::open(path.c_str(), O_WRONLY | O_CLOEXEC));
  if (!file || ::write(file.get(), text.data(), text.size()) < 0) return error_from_errno(errno, "write " + path);
  return {};
}

Result<std::string> read_secret(const std::string& path) {
  Result<std::string> secret = read_text(path);
  if (!secret) return Error(Errc::condition_failed, secret.error().message());
  // It goes into an HTTP header, or into the kernel's list of options.
  const auto fits = [](char c) { return c > ' ' && c < 0x7f && c != ','; };
  if (!secret->empty() && std::ranges::all_of(*secret, fits)) return secret;
  return Error(Errc::condition_failed, fmt::format("{} must contain only the token or secret, on one line", path));
}

std::vector<std::string_view> split_text(std::string_view text, char separator) {
  std::vector<std::string_view> pieces;
  while (!text.empty()) {
    const size_t end = std::min(text.find(separator), text.size());
    if (end > 0) pieces.push_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return pieces;
}

}  // namespace cairn::csi
