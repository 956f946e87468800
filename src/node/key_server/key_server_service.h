// KeyServerService: connects each reactor to the key server of SSE-S3 and SSE-KMS, and reports its faults to health.
#pragma once

#include <optional>

#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/web/curl_caller.h"
#include "reactor/scope.h"

namespace cairn::node {

class KeyServerService final : public NodeService {
 public:
  explicit KeyServerService(const NodeContext& node);

  Task<Result<void>> start() override;
  Task<void> stop() override { return scope_.close(); }

 private:
  // It has a thread of its own from the first call on, so that a webhook that hangs delays no object.
  struct Caller {
    explicit Caller(Reactor& reactor) : curl(thread, reactor) {}
    CallerThreads thread{"cairn-kms", 1};
    CurlCaller curl;
  };

  Task<void> watch();
  // False: the service stops.
  Task<bool> wait_for_next_probe();
  Task<Result<void>> update_alarms();

  const NodeContext& node_;
  PerReactor<Caller> callers_;
  std::optional<uint64_t> faulty_revision_;  // of the settings that the raised alarms are about
  bool has_probed_ = false;
  Scope scope_{node_.home()};
};

}  // namespace cairn::node
