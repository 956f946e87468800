#include "system/terminal.h"

#include <unistd.h>

#include <iostream>

#include "base/typed_text.h"

namespace cairn::system {

bool is_terminal(std::FILE* stream) { return ::isatty(::fileno(stream)) == 1; }

void ProgressLine::show(std::string_view text) const {
  // fmt::print would throw once the terminal has hung up.
  if (is_live_) std::fputs(std::string("\r\033[K").append(text).c_str(), stderr);
}

std::string read_secret(const char* prompt) {
  if (is_terminal(stdin)) {
    const char* const typed = ::getpass(prompt);
    return typed == nullptr ? "" : typed;
  }
  constexpr size_t kMoreThanAnySecret = 1024;
  std::string line;
  for (char c = 0; line.size() < kMoreThanAnySecret && std::cin.get(c) && c != '\n';) line += c;
  if (line.ends_with('\r')) line.pop_back();
  return line;
}

Result<std::string> read_secret_key() {
  std::string secret(trim_blanks(read_secret("Secret key: ")));
  if (secret.empty())
    return Error(Errc::invalid_argument, "the secret key is empty; it is read from the first line of standard input");
  return secret;
}

}  // namespace cairn::system
