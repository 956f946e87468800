#include "cli/input.h"

#include <fmt/format.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <iostream>

#include "base/printable.h"
#include "base/typed_text.h"
#include "base/utf8.h"

namespace cairn::cli {

std::expected<std::string, Failure> read_text(const std::string& path, size_t max_bytes) {
  const bool is_stdin = path == "-";
  const auto failure = [&](const char* code, std::string_view why) {
    return Failure{Exit::error, code, fmt::format("{}: {}", is_stdin ? "standard input" : path, why)};
  };
  std::FILE* const file = is_stdin ? stdin : std::fopen(path.c_str(), "re");
  if (file == nullptr) return failure("io_error", std::strerror(errno));
  std::string text(max_bytes + 1, '\0');
  text.resize(std::fread(text.data(), 1, text.size(), file));
  const int error = std::ferror(file) != 0 ? errno : 0;
  if (!is_stdin) std::fclose(file);
  if (error != 0) return failure("io_error", std::strerror(error));
  if (text.size() > max_bytes) return failure("too_large", fmt::format("it is longer than {} bytes", max_bytes));
  // Editors on Windows write a byte order mark.
  if (text.starts_with("\xef\xbb\xbf")) text.erase(0, 3);
  if (trim_blanks(text).empty()) return failure("invalid_argument", "it is empty");
  if (!is_utf8(text)) return failure("invalid_argument", "it is not text in UTF-8");
  return text;
}

std::expected<void, Failure> confirm(std::string_view question) {
  fmt::print(stderr, "{} [y/N] ", printable(question));
  std::string line;
  std::getline(std::cin, line);
  const std::string reply = lower_case(trim_blanks(line));
  if (reply == "y" || reply == "yes") return {};
  return Failure{.exit = Exit::error, .code = "cancelled", .message = "nothing was changed"};
}

}  // namespace cairn::cli
