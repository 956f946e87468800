#include "reactor/host_name.h"

#include <fmt/core.h>

#include <algorithm>
#include <tuple>

#include "base/printable.h"

namespace cairn {
namespace {

constexpr size_t kMaxHostNameBytes = 253;
constexpr size_t kMaxHostLabelBytes = 63;

bool is_host_label(std::string_view label) {
  const auto fits = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
  };
  return !label.empty() && label.size() <= kMaxHostLabelBytes && label.front() != '-' &&
         std::ranges::all_of(label, fits);
}

bool is_name_or_address(std::string_view text) { return is_host_name(text) || Address::parse(text, 0).has_value(); }

}  // namespace

bool is_host_name(std::string_view text) {
  if (text.ends_with('.')) text.remove_suffix(1);
  if (text.size() > kMaxHostNameBytes) return false;
  for (size_t dot = text.find('.'); dot != std::string_view::npos; dot = text.find('.')) {
    if (!is_host_label(text.substr(0, dot))) return false;
    text.remove_prefix(dot + 1);
  }
  // The resolver would read "10.1" as 10.0.0.1.
  return is_host_label(text) && text.find_first_not_of("0123456789") != std::string_view::npos;
}

Result<HostAndPort> HostAndPort::parse(std::string_view text, std::optional<uint16_t> default_port) {
  if (default_port && is_name_or_address(text)) return HostAndPort{std::string(text), *default_port};
  if (const size_t colon = text.rfind(':'); colon != std::string_view::npos) {
    const std::string host(text.substr(0, colon));
    const auto numbers = Address::parse(fmt::format("{}{}", is_host_name(host) ? "0.0.0.0" : host, text.substr(colon)));
    if (numbers) return HostAndPort{host, numbers->port()};
  }
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not an IP address or a host name with a port; use for example 192.0.2.1:7400",
                           printable(text)));
}

Result<Address> resolve_host(std::string_view host, uint16_t port, Lookup lookup) {
  if (auto address = Address::parse(host, port)) return address;
  if (!is_host_name(host)) {
    return Error(Errc::invalid_argument, fmt::format("'{}' is not an IP address or a host name", printable(host)));
  }
  if (host == "localhost") return Address::loopback(port);  // RFC 6761, section 6.3
  TRY(const std::vector<Address> all, lookup(std::string(host)));
  Address best = std::ranges::min(
      all, {}, [](const Address& one) { return std::tuple(one.is_loopback(), !one.is_ipv4(), one.to_string()); });
  best.set_port(port);
  return best;
}

Result<Address> resolve_endpoint(std::string_view text, std::optional<uint16_t> default_port) {
  TRY(const HostAndPort parts, HostAndPort::parse(text, default_port));
  return resolve_host(parts.host, parts.port);
}

}  // namespace cairn
