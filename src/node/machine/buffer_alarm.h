#pragma once

#include <optional>

#include "base/alarms.h"
#include "mem/pool.h"

namespace cairn::node {

// Raised when the pool's waiters have made no progress for a minute. A busy disk frees some memory much sooner.
inline std::optional<Alarm> buffer_alarm(const mem::Pool& pool) {
  if (pool.stalled_for() < seconds(60)) return std::nullopt;
  return Alarm{.code = health_code::kMemoryStalled,
               .what = "requests wait for buffer memory, and get none",
               .danger = "reads and writes through that node hang or time out",
               .cure = "resolve the other problems first; if this persists, raise memory.arena and restart that node",
               .since = pool.stalled_for()};
}

}  // namespace cairn::node
