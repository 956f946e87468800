// An entry of /etc/fstab, as mount(8) hands it to its helper:
//
//   node1,node2:7400:/projects  /mnt/projects  cairn  key-file=/etc/cairn/cluster_key,_netdev  0 0
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"

namespace cairn::fuse {

// SRPC's, unless a node's settings change it.
inline constexpr uint16_t kDefaultNodePort = 7400;

struct FstabEntry {
  std::string source;
  std::string directory;
  std::string options;
  bool sloppy = false;  // mount -s: unknown options are ignored
};

// The arguments of `cairnd mount` that mean the same. Errors: invalid_argument.
Result<std::vector<std::string>> mount_arguments(const FstabEntry& entry);

}  // namespace cairn::fuse
