// ClientKeyService: lets each reactor's SRPC server accept client keys.
#pragma once

#include "client_keys/gate.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"

namespace cairn::node {

class ClientKeyService final : public NodeService {
 public:
  explicit ClientKeyService(const NodeContext& node);

  Task<Result<void>> start() override;
  Task<void> stop() override;

 private:
  Parts& parts_;
  PerReactor<client_keys::Gate> gates_;
};

}  // namespace cairn::node
