#include "reactor/network.h"

#include <algorithm>
#include <charconv>
#include <string>

namespace cairn {

Network::Bytes Network::bytes_of(const Address& address) {
  Bytes bytes{};
  if (address.family() == AF_INET) {
    const auto& v4 = *reinterpret_cast<const sockaddr_in*>(address.raw());
    const uint32_t number = ntohl(v4.sin_addr.s_addr);
    bytes[10] = bytes[11] = 0xff;
    for (size_t i = 0; i < 4; ++i) bytes[12 + i] = static_cast<uint8_t>(number >> (24 - 8 * i));
  } else {
    const auto& v6 = *reinterpret_cast<const sockaddr_in6*>(address.raw());
    std::ranges::copy(v6.sin6_addr.s6_addr, bytes.begin());  // cairn-allow(memcpy): an address
  }
  return bytes;
}

Result<Network> Network::parse(std::string_view text) {
  const Error wrong(Errc::invalid_argument,
                    "'" + std::string(text) + "' is not a network, such as 10.1.0.0/16, fd00::/8 or 192.0.2.7");
  const size_t slash = text.find('/');
  const auto address = Address::parse(text.substr(0, slash), 0);
  if (!address) return wrong;
  const unsigned all = address->family() == AF_INET ? 32 : 128;
  unsigned bits = all;
  if (slash != std::string_view::npos) {
    const std::string_view digits = text.substr(slash + 1);
    const auto [end, error] = std::from_chars(digits.begin(), digits.end(), bits);
    if (error != std::errc() || end != digits.end() || bits > all) return wrong;
  }
  Network network;
  network.first_ = bytes_of(*address);
  network.bits_ = bits + 128 - all;
  return network;
}

bool Network::contains(const Address& address) const {
  if (!address.valid()) return false;
  const Bytes bytes = bytes_of(address);
  const size_t whole = bits_ / 8;
  if (!std::equal(bytes.begin(), bytes.begin() + whole, first_.begin())) return false;
  const unsigned rest = bits_ % 8;
  return rest == 0 || (bytes[whole] ^ first_[whole]) >> (8 - rest) == 0;
}

}  // namespace cairn
