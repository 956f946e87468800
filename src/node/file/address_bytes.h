// IP addresses and the kernel's structures as the bytes that packets and netlink messages have.
#pragma once

#include <netinet/in.h>

#include <cstdint>
#include <string_view>

#include "reactor/address.h"

namespace cairn::node {

template <typename T>
std::string_view raw_bytes(const T& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

// What the bytes lack is zero.
template <typename T>
T from_raw_bytes(std::string_view bytes) {
  T value{};
  bytes.copy(reinterpret_cast<char*>(&value), sizeof value);
  return value;
}

// 4 or 16 bytes.
inline std::string_view address_bytes(const sockaddr& address) {
  return address.sa_family == AF_INET ? raw_bytes(reinterpret_cast<const sockaddr_in&>(address).sin_addr)
                                      : raw_bytes(reinterpret_cast<const sockaddr_in6&>(address).sin6_addr);
}

inline Address address_from_bytes(std::string_view bytes, uint16_t port) {
  const sockaddr_in v4{AF_INET, htons(port), from_raw_bytes<in_addr>(bytes), {}};
  const sockaddr_in6 v6{AF_INET6, htons(port), 0, from_raw_bytes<in6_addr>(bytes), 0};
  return bytes.size() == sizeof(in_addr) ? Address::from(reinterpret_cast<const sockaddr*>(&v4), sizeof v4)
                                         : Address::from(reinterpret_cast<const sockaddr*>(&v6), sizeof v6);
}

}  // namespace cairn::node
