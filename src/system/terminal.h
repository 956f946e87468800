// The user's terminal: whether a stream is one, a line of progress, and prompts for secrets.
#pragma once

#include <cstdio>
#include <string>
#include <string_view>

#include "base/status.h"

namespace cairn::system {

bool is_terminal(std::FILE* stream);

// One line on standard error that is rewritten while a command waits, and erased at the end. Only on a terminal.
class ProgressLine {
 public:
  explicit ProgressLine(bool is_wanted) : is_live_(is_wanted && is_terminal(stderr)) {}
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;
  ~ProgressLine() { show(""); }

  bool is_live() const { return is_live_; }
  void show(std::string_view text) const;

 private:
  bool is_live_;
};

// Secrets come from standard input, because other users can see a command's arguments. This returns its next line,
// with any blanks. A terminal gets the prompt and no echo.
std::string read_secret(const char* prompt);
// The same without surrounding white space. Errors: invalid_argument if that leaves nothing.
Result<std::string> read_secret_key();

}  // namespace cairn::system
