// Overlaps independent requests, whose latency would otherwise add up.
#pragma once

#include <algorithm>
#include <cstddef>
#include <utility>

#include "base/status.h"
#include "reactor/scope.h"

namespace cairn::backup::repo {

inline constexpr size_t kParallelRequests = 8;

// Awaits function(0) to function(count - 1), `width` at a time. Starts no call after the first error, which it returns.
template <typename Function>
Task<Result<void>> in_parallel(Loop& loop, size_t count, Function function, size_t width = kParallelRequests) {
  struct Queue {
    Function& call;
    size_t end;
    size_t next = 0;
    Result<void> result{};

    Task<void> work() {
      while (result && next < end) {
        Result<void> one = co_await call(next++);
        if (result && !one) result = std::move(one);
      }
    }
  };
  Queue queue{function, count};
  Scope scope(loop);
  for (size_t i = 0; i < std::min(count, width); ++i) scope.spawn(&Queue::work, &queue);
  co_await scope.join();
  co_return std::move(queue.result);
}

}  // namespace cairn::backup::repo
