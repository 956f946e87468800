// The settings of the controller service. cairn-csi(8) describes them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "reactor/address.h"

namespace cairn::csi {

inline constexpr uint16_t kNfsPort = 2049;

struct AdminOptions {
  std::vector<std::string> endpoints{};  // URLs without a path; not empty
  std::string token_file{};
  std::string ca_file{};
};

struct ControllerOptions {
  std::string driver_name{};
  AdminOptions admin{};
  std::string prefix{};
  std::optional<Address> nfs_server{};  // none: a floating address
  std::string nvme_secret_file{};       // empty: hosts don't authenticate
};

}  // namespace cairn::csi
