// What the controller tells a node about a published volume. Kubernetes stores it until the volume is unpublished, and
// shows it to whoever may read a VolumeAttachment, so it has no secret.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "csi/common/handles.h"
#include "csi/rpc/messages.h"
#include "reactor/address.h"

namespace cairn::csi {

struct PublishContext {
  std::vector<Address> servers{};  // the NVMe gateways at the time, or the one NFS server
  std::string subsystem{};         // the NQN of the node's target
  uint32_t namespace_id = 0;
  bool may_format = false;
  bool scoped_host = false;  // the node connects as NvmeIdentity::scoped
  std::string secret_id{};   // of the secret that the target expects; empty: unknown
  // None: with NFS the export decides, and with NVMe the kubelet's access mode.
  std::optional<bool> writable{};

  // Errors: invalid_argument.
  static Result<PublishContext> parse(const TextMap& map, Protocol protocol);
  void store(TextMap& map) const;
};

}  // namespace cairn::csi
