#include "base/secret_input.h"

#include <unistd.h>

#include <array>
#include <cstdio>

#include "base/typed_text.h"

namespace cairn {

Result<std::string> read_secret_key() {
  std::array<char, 1024> buffer{};
  const char* const line = ::isatty(STDIN_FILENO) == 1
                               ? ::getpass("Secret key: ")
                               : std::fgets(buffer.data(), static_cast<int>(buffer.size()), stdin);
  std::string secret(trim_blanks(line == nullptr ? "" : line));
  if (secret.empty())
    return Error(Errc::invalid_argument, "the secret key is empty; it is read from the first line of standard input");
  return secret;
}

}  // namespace cairn
