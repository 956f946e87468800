// What all nodes of a cluster share, and a joining node must be given.
#pragma once

#include <cstdint>
#include <string>

#include "cluster/etcd/certificates.h"

namespace cairn::cluster {

struct Secrets {
  std::string cluster_keys{};  // as the key file has them
  std::string admin_token{};
  // The access key that the first node made at its first start.
  std::string access_key{};
  std::string secret_key{};
  Certificate authority{};
  uint64_t key_generation = 0;  // the number of rotations

  bool operator==(const Secrets&) const = default;
};

}  // namespace cairn::cluster
