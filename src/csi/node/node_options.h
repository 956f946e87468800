// The settings of the node service. cairn-csi(8) describes them.
#pragma once

#include <string>

#include "csi/common/handles.h"
#include "csi/node/network_mounts.h"
#include "csi/node/nvme_host.h"

namespace cairn::csi {

struct NodeOptions {
  std::string driver_name{};
  NodeHandle node{};
  NvmeHost& nvme;                 // outlives the service
  NetworkMounts& network_mounts;  // the same
  const Clock& clock;             // the same
  std::string state_directory{};  // outlasts a reboot
};

}  // namespace cairn::csi
