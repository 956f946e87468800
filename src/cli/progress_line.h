// ProgressLine: one line on standard error that is rewritten while a command waits. Only on a terminal.
#pragma once

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <string_view>

namespace cairn::cli {

class ProgressLine {
 public:
  explicit ProgressLine(bool wanted) : live_(wanted && ::isatty(STDERR_FILENO) == 1) {}
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;
  ~ProgressLine() {
    if (live_) std::fputs("\r\033[K", stderr);
  }

  void show(std::string_view text) const {
    if (live_) fmt::print(stderr, "\r\033[K{}", text);
  }

 private:
  bool live_;
};

}  // namespace cairn::cli
