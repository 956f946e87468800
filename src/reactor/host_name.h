// Host names in settings and commands, where one address is needed. A lookup blocks, so these are for the start of a
// process and for helper threads.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "reactor/resolve.h"

namespace cairn {

// By RFC 1123, and with underscores. No IP address is one, not even a mistyped one.
bool is_host_name(std::string_view text);

struct HostAndPort {
  std::string host;  // a name or an IP address
  uint16_t port = 0;

  // Without a `default_port`, the text must have a port. Errors: invalid_argument.
  static Result<HostAndPort> parse(std::string_view text, std::optional<uint16_t> default_port = std::nullopt);
};

// A name with several addresses gives the same one on every machine and each time: not loopback if possible, IPv4
// before IPv6, and then the first in alphabetical order. Errors: invalid_argument, not_found, unavailable.
Result<Address> resolve_host(std::string_view host, uint16_t port, Lookup lookup = &look_up_by_system);
Result<Address> resolve_endpoint(std::string_view text, std::optional<uint16_t> default_port = std::nullopt);

}  // namespace cairn
