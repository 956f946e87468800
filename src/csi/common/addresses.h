// IP addresses as mount options and the kernel's NVMe host write them.
#pragma once

#include <string>

#include "reactor/address.h"

namespace cairn::csi {

// Without the port and without brackets.
inline std::string host_of(const Address& address) {
  const std::string text = address.to_string();
  const std::string host = text.substr(0, text.rfind(':'));
  return host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
}

}  // namespace cairn::csi
