// BackgroundPace: what a shard's own background reads ask before they go to the device.
#pragma once

#include <cstdint>

#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::engine {

class BackgroundPace {
 public:
  // What restores redundancy has a higher minimum rate.
  enum class Work : uint8_t { rebuild, other };

  // Whether there are clients to yield to.
  virtual bool yields() = 0;
  // Waits for the turn of a piece. Errors: the token's reason.
  virtual Task<Result<void>> admit(uint64_t bytes, CancelToken cancel, Work work) = 0;

 protected:
  ~BackgroundPace() = default;
};

}  // namespace cairn::engine
