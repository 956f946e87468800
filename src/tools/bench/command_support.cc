#include "tools/bench/command_support.h"

#include <fmt/format.h>

#include <cstdio>

#include "base/printable.h"
#include "reactor/resolve.h"

namespace cairn::bench {

int fail(Exit exit, const Error& error) {
  fmt::print(stderr, "cairn-bench: {}\n", printable(error.message().empty() ? error.to_string() : error.message()));
  return static_cast<int>(exit);
}

Result<Address> find_target(const std::string& text, uint16_t default_port) {
  if (auto address = Address::parse(text)) return address;
  if (auto address = Address::parse(text, default_port)) return address;
  const size_t colon = text.rfind(':');
  uint16_t port = default_port;
  if (colon != std::string::npos) {
    TRY(const Address numbers, Address::parse("0.0.0.0" + text.substr(colon)));
    port = numbers.port();
  }
  TRY(auto found, look_up_by_system(text.substr(0, colon)));
  found.front().set_port(port);
  return found.front();
}

}  // namespace cairn::bench
