// ClientKeyService: lets each reactor's SRPC server accept client keys.
#pragma once

#include "client_keys/gate.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/volumes/volume_keeper.h"

namespace cairn::node {

class ClientKeyService final : public NodeService {
 public:
  explicit ClientKeyService(const NodeContext& node);
  // Before start(). The keeper is constructed later, because the gates must open as soon as groups are served.
  void use_volumes(VolumeKeeper& volumes) { volumes_ = &volumes; }

  Task<Result<void>> start() override;
  Task<void> stop() override;

 private:
  Parts& parts_;
  VolumeKeeper* volumes_ = nullptr;
  PerReactor<client_keys::Gate> gates_;
};

}  // namespace cairn::node
