// QueueCounts: what an I/O queue shares with its controller, which may be on another reactor.
#pragma once

#include <atomic>

#include "base/metrics.h"
#include "base/time.h"

namespace cairn::nvmf {

struct QueueCounts {
  // Written by the queue.
  Counter reads;
  Counter writes;
  Counter bytes_read;
  Counter bytes_written;

  // Written by the controller: from this time on, the host may have failed over.
  // cairn-allow(lock): like the counters, it has one writer, and a reader on another reactor
  std::atomic<Time> overdue_at{Time::never()};
};

}  // namespace cairn::nvmf
