// Overlaps independent requests, whose latency would otherwise add up, and whose commits can then share a batch.
#pragma once

#include <algorithm>
#include <cstddef>
#include <type_traits>
#include <utility>

#include "reactor/scope.h"

namespace cairn {

// Awaits function(0) to function(count - 1), `width` at a time. Each returns a Task of Result<void> or the like. Starts
// no call after the first error, which it returns.
template <typename Function>
std::invoke_result_t<Function&, size_t> in_parallel(Loop& loop, size_t count, Function function, size_t width = 8) {
  using Outcome = decltype([]<typename T>(const Task<T>&) { return T(); }(function(0)));
  struct Queue {
    Function& call;
    size_t end;
    size_t next = 0;
    Outcome result{};

    Task<void> work() {
      while (result && next < end) {
        Outcome one = co_await call(next++);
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

}  // namespace cairn
