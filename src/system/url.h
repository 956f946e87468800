// HTTP URLs, as libcurl reads them. A check of the host therefore sees the one that a request will reach.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace cairn::system {

struct Url {
  // Errors: invalid_argument. The message continues a sentence such as "the URL ...", and never repeats the URL, in
  // which a user may have put a secret.
  static Result<Url> parse(std::string_view text);

  bool is_loopback() const { return host == "localhost" || host == "127.0.0.1" || host == "[::1]"; }
  // The host, with the port unless that is the scheme's default.
  std::string authority() const;

  bool tls = false;
  std::string host{};  // in lower case; an IPv6 address has its brackets
  uint16_t port = 0;
  std::string rest{};  // the path, query and fragment, as they were written
};

}  // namespace cairn::system
