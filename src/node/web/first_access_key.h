// FirstAccessKey: gives a new node the S3 access key that its data directory names.
#pragma once

#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "reactor/scope.h"

namespace cairn::node {

class FirstAccessKey final : public NodeService {
 public:
  FirstAccessKey(const NodeContext& node, bool is_first_start)
      : node_(node), is_first_start_(is_first_start), scope_(node.home()) {}

  Task<Result<void>> start() override;
  Task<void> stop() override { co_await scope_.close(); }
  // After start(). False: an operator has deleted the key.
  bool is_valid() const { return valid_; }

 private:
  Task<Result<bool>> ensure();
  Task<void> ensure_later();

  const NodeContext& node_;
  const bool is_first_start_;  // then a single node waits for its quorum, since it has no key yet
  bool valid_ = false;
  bool awaits_quorum_ = false;  // an interrupted first start may have left no key
  Scope scope_;
};

}  // namespace cairn::node
