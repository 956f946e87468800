// WebService: the S3 and Swift gateways on all reactors.
#pragma once

#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/web/web_front.h"

namespace cairn::node {

class WebService final : public NodeService {
 public:
  WebService(const NodeContext& node, WebFront::Shared& shared, const Address& address);

  Task<Result<void>> start() override;
  Task<void> drain() override;

  const Address& address() const { return address_; }
  WebFront& front_of(const Part& part) const { return fronts_.of(part); }

 private:
  const NodeContext& node_;
  const Address address_;
  PerReactor<WebFront> fronts_;
};

}  // namespace cairn::node
