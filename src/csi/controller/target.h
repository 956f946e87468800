// A node's target, and the namespace IDs of its volumes.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/status.h"

namespace cairn::csi {

inline constexpr uint32_t kMaxNamespaceId = 1024;

struct NodeTarget {
  std::string name{};
  std::string nqn{};
  std::map<uint32_t, std::string> volumes{};  // by namespace ID
  uint32_t last_namespace_id = 0;             // stored as a label
  std::vector<std::string> hosts{};
  std::string secret_id{};  // stored as a label; empty: unknown

  // IDs are given in turn. Cairn would give a volume that returns its previous ID, under which a fenced node may
  // still have writes queued. Errors: no_space.
  Result<uint32_t> next_namespace_id() const {
    for (uint32_t step = 0; step < kMaxNamespaceId; ++step) {
      const uint32_t id = (last_namespace_id + step) % kMaxNamespaceId + 1;
      if (!volumes.contains(id)) return id;
    }
    return Error(Errc::no_space, "the node has the maximum of 1,024 NVMe volumes");
  }
};

}  // namespace cairn::csi
