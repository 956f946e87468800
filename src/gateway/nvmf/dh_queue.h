// Where the exponentiations of authentication are done: off the reactor, and no more of them than there is room for,
// since whoever knows a host's name can ask for them.
//
//   connections ─► DhQueue: wait in order, or are refused ─► one at a time ─► DhHelper
//
// Only the one that is with the helper can't be cancelled. So who leaves takes its work along, and a server that stops
// waits for one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/metrics.h"
#include "base/status.h"
#include "gateway/nvmf/dh_group.h"
#include "reactor/cancel.h"
#include "reactor/loop.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn {
class OffloadPool;
class Reactor;
}  // namespace cairn

namespace cairn::nvmf {

// Power::compute() somewhere else; the caller goes on where it was.
class DhHelper {
 public:
  virtual ~DhHelper() = default;
  virtual Task<std::optional<Power::Bytes>> compute(Power power) = 0;
};

// One reactor's way to helper threads. Both outlive it.
class DhThreads final : public DhHelper {
 public:
  DhThreads(OffloadPool& threads, Reactor& reactor) : threads_(threads), reactor_(reactor) {}
  Task<std::optional<Power::Bytes>> compute(Power power) override;

 private:
  OffloadPool& threads_;
  Reactor& reactor_;
};

class DhQueue {
 public:
  // `most`: with the one that is being computed.
  DhQueue(Loop& loop, Registry& registry, DhHelper& helper, size_t most);

  // One that has proven itself before always finds room, or strangers could end its connection. It has one step at a
  // time, so connections bound those.
  enum class Asker : uint8_t { stranger, proven };
  // What Power::compute() returns. Errors: busy: the queue is full; the token's reason.
  Task<Result<std::optional<Power::Bytes>>> compute(Power power, Asker asker, CancelToken cancel);

 private:
  DhHelper& helper_;
  const size_t most_;
  size_t queued_ = 0;
  Gauge& shown_;
  Semaphore turn_;
};

}  // namespace cairn::nvmf
