// LinkStatus: what a node's probes tell about its link to another node.
#pragma once

#include <optional>
#include <string>

#include "base/id.h"
#include "base/time.h"

namespace cairn::cluster {

struct LinkStatus {
  Id128 peer{};
  std::string transport{};               // "tcp", "tls", "rdma" or "shm"; empty until it has been connected
  std::optional<Duration> round_trip{};  // the median of the latest probes
  bool is_down = false;
  bool is_slow = false;
};

}  // namespace cairn::cluster
