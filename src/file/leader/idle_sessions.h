// IdleSessions: ends the monitored sessions that hold no lock. Locks have no index by session, so it reads them all.
#pragma once

#include "file/leader/worker_context.h"

namespace cairn::file {

class IdleSessions {
 public:
  explicit IdleSessions(WorkerContext& worker) : worker_(worker) {}

  Task<Result<void>> expire();

 private:
  WorkerContext& worker_;
};

}  // namespace cairn::file
